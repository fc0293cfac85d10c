"""Wrappers for memfd_create and pidfd_open, which a Python built for old systems (conda-forge's) lacks."""
# ruff: noqa: TID251 - the one place for these calls

from __future__ import annotations

import contextlib
import os
import threading

#: from linux/memfd.h
_MFD_CLOEXEC = 1
#: the number of memfd_create, for a glibc before 2.27, which has no function of that name
_MEMFD_CREATE = {"x86_64": 319, "aarch64": 279, "ppc64le": 360}


def memory_descriptor(name: str) -> int:
    """Create an empty in-memory file and return its descriptor, which other programs do not inherit."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name, _MFD_CLOEXEC)
    import ctypes

    libc = ctypes.CDLL(None, use_errno=True)
    if hasattr(libc, "memfd_create"):
        descriptor: int = libc.memfd_create(name.encode(), _MFD_CLOEXEC)
    else:
        number = _MEMFD_CREATE.get(os.uname().machine, -1)  # the kernel answers -1 with ENOSYS
        descriptor = libc.syscall(ctypes.c_long(number), name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), f"memfd_create: {os.strerror(ctypes.get_errno())}")
    return descriptor


def exit_descriptor(pid: int) -> int:
    """Return a descriptor that wakes `poll` when the child process exits. The child is not reaped.

    Without pidfd_open, this is a pipe whose other end a waiting thread closes.
    """
    with contextlib.suppress(AttributeError, OSError):  # OSError: Linux before 5.3, and some sandboxes
        return os.pidfd_open(pid)
    reader, writer = os.pipe()

    def wait() -> None:
        with contextlib.suppress(ChildProcessError):  # it is reaped already
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        os.close(writer)

    threading.Thread(target=wait, name=f"exit-{pid}", daemon=True).start()
    return reader
