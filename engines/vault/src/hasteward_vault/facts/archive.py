"""Checks a Raft snapshot: an uncompressed tar with its own ``SHA256SUMS``.

It is checked while it is streamed; only its small files are held in memory.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from hasteward import Unproven

_BLOCK = 512
META, STATE, SUMS, SEALED = "meta.json", "state.bin", "SHA256SUMS", "SHA256SUMS.sealed"
_REQUIRED_FILES = (META, STATE, SUMS, SEALED)
_SMALL_FILE_LIMIT = 1024 * 1024
_REGULAR_FILE_TYPES = (b"0", b"\0")
#: the one byte of a tar header that its checksum does not cover, and that `tarfile` does not read
_LAST_CHECKSUM_BYTE = 155


@dataclass(frozen=True, slots=True)
class Meta:
    """The snapshot's metadata: `index` and `term` of its last entry, `peers` by id."""

    index: int
    term: int
    size: int
    peers: tuple[str, ...]


class ArchiveError(Exception):
    """The bytes are not a complete Raft snapshot; the message says why."""


@contextmanager
def unproven_if_damaged(what: str) -> Iterator[None]:
    """Turns an ArchiveError into Unproven; `what` names the snapshot."""
    try:
        yield
    except ArchiveError as error:
        raise Unproven(
            f"{what} is incomplete or damaged: {error}",
            hint="back up again, or restore another snapshot",
            code="proof.archive",
        ) from error


class Archive:
    """Checks a tar that arrives in chunks. `conclude` tells whether it was a complete snapshot."""

    def __init__(self, on_state: Callable[[memoryview], None] | None = None) -> None:
        """Start with no bytes. `on_state` is called with each piece of ``state.bin``, the snapshot's data."""
        self._on_state = on_state
        self._partial_header = b""  # an incomplete header
        self._bytes_left = 0  # bytes of the current file that are still to come
        self._padding = 0
        self._name = ""
        self._digest = hashlib.sha256()
        self._digests: dict[str, str] = {}
        self._lengths: dict[str, int] = {}
        self._small_files: dict[str, bytes] = {}
        self._ended = False
        #: the offset of SHA256SUMS; no server accepts an archive that is cut off there
        self.proof_offset = 0
        self.length = 0

    def feed(self, data: bytes | memoryview) -> None:
        """Check more bytes. Raises ArchiveError as soon as they cannot belong to a snapshot."""
        view = memoryview(data)
        self.length += len(view)
        while view:
            if self._ended:
                if any(view):
                    raise ArchiveError("there is data after its end")
                return
            if self._bytes_left or self._padding:
                view = self._consume_file(view)
            else:
                view = self._consume_header(view)

    def _consume_file(self, view: memoryview) -> memoryview:
        """Consume content of the tar's current file, or else its padding, and return the rest of `view`.

        The content is hashed. All files but ``state.bin`` are small, and are also kept in memory.
        """
        part = view[: self._bytes_left]
        if len(part):
            self._digest.update(part)
            self._bytes_left -= len(part)
            if self._name == STATE and self._on_state:
                self._on_state(part)
            if self._name != STATE:
                self._small_files[self._name] = self._small_files.get(self._name, b"") + bytes(part)
            if not self._bytes_left:
                self._digests[self._name] = self._digest.hexdigest()
            return view[len(part) :]
        skipped = min(self._padding, len(view))
        if any(view[:skipped]):
            raise ArchiveError(f"there is data after its {self._name}")
        self._padding -= skipped
        return view[skipped:]

    def _consume_header(self, view: memoryview) -> memoryview:
        """Consume bytes of the next tar header, and return the rest of `view`."""
        missing = _BLOCK - len(self._partial_header)
        self._partial_header += bytes(view[:missing])
        if len(self._partial_header) == _BLOCK:
            header = self._partial_header
            self._partial_header = b""
            header_end = self.length - len(view) + missing
            self._begin_file(header, offset=header_end - _BLOCK)
        return view[missing:]

    def _begin_file(self, header: bytes, offset: int) -> None:
        """Validate the tar header at `offset`, and get ready for its file. A zeroed header ends the tar."""
        if not any(header):
            self._ended = True
            return
        import tarfile

        try:
            file = tarfile.TarInfo.frombuf(header, "utf-8", "replace")
        except tarfile.HeaderError:
            is_tar = b"ustar" in header  # the magic number of a header
            raise ArchiveError(
                "a header of the tar is damaged" if is_tar else "it is not a tar archive"
            ) from None
        if header[_LAST_CHECKSUM_BYTE] not in b" \0":
            raise ArchiveError("a header of the tar is damaged")
        name = file.name
        size = file.size
        if file.type not in _REGULAR_FILE_TYPES or name not in _REQUIRED_FILES or name in self._lengths:
            raise ArchiveError(f"it contains {name!r}, which does not belong in a Raft snapshot")
        if name != STATE and size > _SMALL_FILE_LIMIT:
            raise ArchiveError(f"its {name} has {size} bytes")
        if name == SUMS:
            self.proof_offset = offset
        self._name = name
        self._bytes_left = size
        self._padding = -size % _BLOCK  # up to the next full block
        self._lengths[name] = size
        self._digest = hashlib.sha256()
        if not size:
            self._digests[name] = self._digest.hexdigest()

    def conclude(self) -> Meta:
        """Return the snapshot's metadata, after all bytes were fed.

        Raises ArchiveError unless the archive is complete and matches its own checksums.
        """
        if not self.length:
            raise ArchiveError("it is empty")
        lacking = [name for name in _REQUIRED_FILES if name not in self._digests]
        if lacking or not self._ended:
            raise ArchiveError(f"it ends too early: {', '.join(lacking) or 'its end'} is missing")
        self._check_sums()
        try:
            body = json.loads(self._small_files[META])
            servers = (body.get("Configuration") or {}).get("Servers") or []
            meta = Meta(
                index=int(body["Index"]),
                term=int(body["Term"]),
                size=int(body["Size"]),
                peers=tuple(str(server["ID"]) for server in servers),
            )
        except ValueError, KeyError, TypeError, AttributeError:
            raise ArchiveError("its meta.json cannot be parsed") from None
        if meta.size != self._lengths[STATE]:
            raise ArchiveError(
                f"its meta.json says {meta.size} bytes of state, it has {self._lengths[STATE]}"
            )
        if not meta.index or not meta.size:
            raise ArchiveError("it has no entries")
        return meta

    def _check_sums(self) -> None:
        """Raise ArchiveError unless the files match SHA256SUMS, and its sealed copy is not empty."""
        lines = self._small_files.get(SUMS, b"").decode("utf-8", "replace").splitlines()
        rows = [line.split() for line in lines]
        pairs = [row for row in rows if len(row) == 2]  # noqa: PLR2004  digest and name
        sums = {name: digest for digest, name in pairs}
        for name in (META, STATE):
            if sums.get(name) != self._digests[name]:
                raise ArchiveError(f"its {name} does not match its SHA256SUMS")
        if not self._lengths[SEALED]:
            raise ArchiveError("its SHA256SUMS.sealed is empty")
