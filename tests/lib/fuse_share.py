"""An empty FUSE file system that can stop responding, as a share whose server is gone.

It still reads requests then, so a process that waits for one cannot even be killed."""

import ctypes
import errno
import os
import select
import stat
import struct
import threading

LOOKUP, FORGET, GETATTR, STATFS, INIT, OPENDIR, INTERRUPT, BATCH_FORGET = 1, 2, 3, 17, 26, 27, 36, 42


class FuseShare:
    def __init__(self, path: str) -> None:
        """Mounts it in the caller's mount namespace, which must be the test's own."""
        os.mkdir(path)
        self.path = path
        self.waiting: list[tuple[int, ...]] = []  # opcode and ID of each request without a response
        self.ignored: set[int] = set()  # it stops responding at the first request with such an opcode
        self.responding = threading.Event()
        self.responding.set()
        self.fd = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
        options = b"fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other" % self.fd
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.mount(b"share", path.encode(), b"fuse", 0, options):
            raise OSError(ctypes.get_errno(), "mount", path)
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            select.select([self.fd], [], [], 0.1)
            try:
                self.waiting.append(struct.unpack_from("<4xIQ", os.read(self.fd, 1 << 20)))
            except BlockingIOError:
                pass
            except OSError:
                return  # unmounted
            while self.waiting and self.responding.is_set() and self.waiting[0][0] not in self.ignored:
                self.respond(*self.waiting.pop(0))

    def respond(self, opcode: int, unique: int) -> None:
        if opcode in (FORGET, BATCH_FORGET, INTERRUPT):
            return
        body = {INIT: struct.pack("<4I2HI", 7, 22, 0, 0, 0, 0, 4096),
                GETATTR: struct.pack("<16xQ52x2I20x", 1, stat.S_IFDIR | 0o755, 2)}.get(opcode, b"")
        error = 0 if body else errno.ENOENT if opcode == LOOKUP else errno.ENOSYS
        os.write(self.fd, struct.pack("<IiQ", 16 + len(body), -error, unique) + body)
