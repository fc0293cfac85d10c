"""Handle errors of standard output. A small module, because every start of the command line imports it."""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Iterator
from typing import TextIO

from hasteward.domain.errors import RunFailed


@contextlib.contextmanager
def converting_write_errors(stream: TextIO) -> Iterator[None]:
    """Convert a failed write to a single clear error. A closed pipe is raised unchanged."""
    try:
        yield
    except BrokenPipeError:
        raise
    except OSError as error:
        # discard the rest of the buffer, or writing it fails again at interpreter exit
        os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
        raise RunFailed(
            f"the answer cannot be written to standard output: {os.strerror(error.errno or errno.EIO)}",
            hint="the command itself was completed; check where its output goes",
            code="output.failed",
        ) from error
