"""Write the file of an export, so that it appears under its name complete or not at all."""

from __future__ import annotations

import contextlib
import gzip
import io
import os
import stat
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, Protocol, cast

from hasteward.adapters.files import atomic_file
from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.domain.suggestion import ShellCommand

STDOUT = "-"
#: SQL compresses nearly as well as at 9, in a third of the time
_GZIP_LEVEL = 6


class Writer(Protocol):
    """Takes the bytes of the export."""

    def write(self, data: memoryview, /) -> object:
        """Take all of `data`."""


class Files(Protocol):
    """Where the output of a run goes. This module is the implementation for this machine."""

    def check(self, name: str, *, force: bool) -> None:
        """Raise InvalidInput if the file cannot be written."""

    def opened(self, name: str, *, force: bool) -> contextlib.AbstractContextManager[Writer]:
        """Write the file, which appears only if the block ends without an error."""


class _CheckedWriter:
    """Converts a failed write to a single clear error."""

    def __init__(self, stream: BinaryIO, name: str) -> None:
        self._stream = stream
        self._name = name

    def write(self, data: memoryview, /) -> None:
        try:
            self._stream.write(data)
        except BrokenPipeError as error:
            raise RunFailed(
                "standard output was closed by its reader",
                hint="check the next program in the pipe",
                code="output.closed",
            ) from error
        except OSError as error:
            raise _write_error(self._name, error) from error


def _write_error(name: str, error: OSError) -> RunFailed:
    return RunFailed(
        f"{name} cannot be written: {error.strerror}",
        hint="check the free space and the permissions there",
        code="output.failed",
    )


def compressed(name: str) -> bool:
    """Return whether the file name asks for gzip."""
    return name.endswith(".gz")


def check(name: str, *, force: bool) -> None:
    """Check before the export whether the file can be written. Raises InvalidInput."""
    if name == STDOUT:
        if sys.stdout.isatty():
            raise InvalidInput(
                "standard output is a terminal",
                hint="redirect it, or name a file: -o FILE",
                code="output.tty",
            )
        return
    path = Path(name)
    if _is_stream(path):
        return
    if not path.parent.is_dir():
        raise InvalidInput(
            f"the directory {path.parent} does not exist",
            hint=ShellCommand("mkdir", path.parent),
            code="output.directory",
        )
    if not os.access(path.parent, os.W_OK | os.X_OK):
        raise InvalidInput(
            f"the directory {path.parent} cannot be written to",
            hint="name a file in another directory",
            code="output.directory",
        )
    with contextlib.suppress(FileNotFoundError):
        mode = path.lstat().st_mode
        if not stat.S_ISREG(mode):
            raise InvalidInput(
                f"{path} exists and is not a regular file", hint="choose another name", code="output.exists"
            )
        if not force:
            raise InvalidInput(
                f"{path} exists",
                hint="choose another name, or add --force to replace it",
                code="output.exists",
            )


def _is_stream(path: Path) -> bool:
    """Return whether `path` is a character device or a FIFO, which must not be replaced by a file."""
    try:
        mode = path.stat().st_mode
    except OSError:
        return False
    return stat.S_ISCHR(mode) or stat.S_ISFIFO(mode)


@contextlib.contextmanager
def opened(name: str, *, force: bool) -> Iterator[Writer]:
    """Write to `name`. The file appears, complete and synced to disk, only if the block ends without an
    error.
    """
    if name == STDOUT:
        yield _CheckedWriter(sys.stdout.buffer, "standard output")
        with _converting_errors("standard output"):
            sys.stdout.buffer.flush()
        return
    path = Path(name)
    if _is_stream(path):
        with _converting_errors(name):
            stream = path.open("wb")
        with stream:
            yield from _yield_writer(stream, name)
        return
    # a stack, because an OSError of the caller's block is not a failure of this file
    with contextlib.ExitStack() as stack:
        with _converting_errors(name):
            file = stack.enter_context(atomic_file(path, replace=force))
        yield from _yield_writer(file, name)
        with _converting_errors(name):
            stack.close()


def _yield_writer(file: BinaryIO, name: str) -> Iterator[Writer]:
    """Yield one writer for `file`, which compresses if `name` ends with ``.gz``.

    The gzip trailer is written only if the caller's block succeeds.
    """
    if not compressed(name):
        yield _CheckedWriter(file, name)
        return
    inner = Path(name).name.removesuffix(".gz")
    packer = gzip.GzipFile(inner, "wb", compresslevel=_GZIP_LEVEL, fileobj=file, mtime=0)
    try:
        yield _CheckedWriter(cast("BinaryIO", packer), name)
    except BaseException:
        # Its finalizer would write the trailer, which makes a cut stream look whole. So it ends elsewhere.
        packer.fileobj = io.BytesIO()
        packer.close()
        raise
    with _converting_errors(name):
        packer.close()


@contextlib.contextmanager
def _converting_errors(name: str) -> Iterator[None]:
    """Convert an OSError in the block to an error that names the output file."""
    try:
        yield
    except FileExistsError:
        raise InvalidInput(f"{name} exists", hint="choose another name", code="output.exists") from None
    except OSError as error:
        raise _write_error(name, error) from error
