"""Burns the board's processor with NOPs, which its clock counts, but which cost the emulator next to nothing.

Without arguments it burns for ever. Otherwise it runs that Python program, whose busy loop on `time.thread_time`
then burns like this. Reading the clock in a plain loop takes the emulator a hundred times as long as the board.
"""

import ctypes
import mmap
import sys
import time

NOPS, ROUNDS = 400, 125
"""Together they take 50 microseconds."""


def _machine_code():
    """For x86: `mov ecx, ROUNDS; again: the NOPs; dec ecx; jnz again; ret`."""
    again = b"\x90" * NOPS + b"\xff\xc9\x0f\x85"
    return (
        b"\xb9"
        + ROUNDS.to_bytes(4, "little")
        + again
        + (-len(again) - 4).to_bytes(4, "little", signed=True)
        + b"\xc3"
    )


if __name__ == "__main__":
    page = mmap.mmap(-1, mmap.PAGESIZE, mmap.MAP_PRIVATE, mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC)
    page.write(_machine_code())
    burn, read_clock = ctypes.CFUNCTYPE(None)(ctypes.addressof(ctypes.c_char.from_buffer(page))), time.thread_time
    del sys.argv[0]
    while not sys.argv:
        burn()
    time.thread_time = lambda: burn() or read_clock()
    with open(sys.argv[0], encoding="utf-8") as file:  # noqa: PTH123 - pathlib would add to its start
        exec(file.read(), {"__name__": "__main__"})  # noqa: S102
