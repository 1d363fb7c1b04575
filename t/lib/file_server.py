"""A file system that a test can hang, as NFS does.  Needs root, FUSE and bindfs."""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator

from server import wait_until


class FileServer:
    """Serves the files of self.export at self.path. As with NFS, the kernel may answer stat()
    from its cache for some seconds."""

    def __init__(self, cache_seconds: int = 0) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="magpie-t-"))
        self.export, self.path = self.folder / "export", self.folder / "data-0"
        self.export.mkdir()
        self.path.mkdir()
        cache = f"attr_timeout={cache_seconds},entry_timeout={cache_seconds}"
        self.proc = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "bindfs", "-f", "-o", cache,
                                      self.export, self.path])
        wait_until(self.path.is_mount)

    def __enter__(self) -> "FileServer":
        return self

    def __exit__(self, *_: object) -> None:
        self.proc.kill()
        self.proc.wait()
        subprocess.run(["umount", "--lazy", self.path], check=True)
        shutil.rmtree(self.folder)

    @contextlib.contextmanager
    def hangs(self) -> Iterator[None]:
        self.proc.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.proc.pid, os.WSTOPPED)
        try:
            yield
        finally:
            self.proc.send_signal(signal.SIGCONT)
