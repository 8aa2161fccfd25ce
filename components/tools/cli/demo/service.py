"""The application of the demo, alone in its container: `python3 service.py PORT`.

A request is one byte: its cost in milliseconds of CPU time. The answer is what the kernel says of its cgroup.
"""

import socketserver
import sys
import time
from pathlib import Path

CGROUP = Path("/sys/fs/cgroup")
FILES_V2 = ("cpu.max", "memory.max", "cpu.stat")
FILES_V1 = ("cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us", "memory/memory.limit_in_bytes", "cpu/cpu.stat")


class Handler(socketserver.BaseRequestHandler):
    """Answers with CPU quota, CPU period, bytes of memory, and then the lines of `cpu.stat`."""

    def handle(self) -> None:
        """Work, then answer."""
        until = sum(self.request.recv(1)) / 1000 + time.process_time()
        while time.process_time() < until:
            sum(range(1000))
        files = FILES_V2 if (CGROUP / FILES_V2[0]).exists() else FILES_V1
        self.request.sendall(b"".join((CGROUP / name).read_bytes() for name in files))


if __name__ == "__main__":
    socketserver.TCPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
