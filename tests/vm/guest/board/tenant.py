"""The program inside the containers of the brake's scenes. Each order runs in a child, which may be killed."""

# ruff: noqa: PTH107, PTH123, S606 - pathlib and subprocess would add to its memory
import mmap
import os
import sys
import time

MIB = 2**20


def take(mib, pages="small"):
    memory = mmap.mmap(-1, int(mib) * MIB, mmap.MAP_PRIVATE | (mmap.MAP_POPULATE if pages == "populate" else 0))
    if pages == "small":
        memory.madvise(mmap.MADV_NOHUGEPAGE)
    memory[:: mmap.PAGESIZE] = bytes(len(memory) // mmap.PAGESIZE)
    return memory


def sudden(mib, pages, processes=1, stays_s=0):
    """The processes share the peak. Each keeps its part until all have theirs."""
    (done, busy), children = os.pipe(), []
    for _ in range(int(processes)):
        if not (child := os.fork()):
            with take(int(mib) // int(processes), pages):
                os.close(busy)
                os.read(done, 1)
                time.sleep(float(stays_s))
            os._exit(0)
        children.append(child)
    os.close(busy)
    return 137 if sum(os.waitpid(child, 0)[1] for child in children) else 0


def shell(*words):
    os.execv("/bin/busybox", ["sh", "-c", " ".join(words)])


def reread(path, times):
    buffer = bytearray(2**16)
    for _ in range(int(times)):
        with open(path, "rb", buffering=0) as file:
            while file.readinto(buffer):
                pass


def write(path, mib, times):
    block = bytes(2**16)
    for _ in range(int(times)):
        with open(path, "wb", buffering=0) as file:
            for _ in range(16 * int(mib)):
                file.write(block)
        os.remove(path)


def churn(mib, times):
    """A heap that keeps its size, and replaces one MiB after the other."""
    heap = [take(1) for _ in range(int(mib))]
    for step in range(int(times) * len(heap)):
        heap[step % len(heap)].close()
        heap[step % len(heap)] = take(1)


def serve():
    done = os.open("/pipes/done", os.O_WRONLY)
    with take(sys.argv[1]) as steady, open("/pipes/go", encoding="utf-8") as orders:
        steady.madvise(mmap.MADV_DONTFORK)
        for name, *words in map(str.split, orders):
            began = time.monotonic()
            if not (child := os.fork()):
                os.write(os.open("/proc/self/oom_score_adj", os.O_WRONLY), b"1000")
                os._exit(globals()[name](*words) or 0)
            code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
            os.write(done, b"%d %d\n" % (code if code >= 0 else 128 - code, 1000 * (time.monotonic() - began)))


if __name__ == "__main__":
    serve()
