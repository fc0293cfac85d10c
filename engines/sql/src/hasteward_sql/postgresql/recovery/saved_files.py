"""Brings a base backup and its WAL from the repository into a scratch folder, side by side."""

from __future__ import annotations

import json
import tarfile
import threading
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from hasteward import (
    Algorithm,
    EngineContext,
    Hint,
    Progress,
    Refused,
    RestoreSource,
    RunFailed,
    ScratchLocation,
    Suggestion,
    Unproven,
    capture,
    upload,
)
from hasteward_sql.postgresql.collect.client import one_line
from hasteward_sql.postgresql.facts.capacity import MIB
from hasteward_sql.postgresql.facts.encoding import decoded
from hasteward_sql.postgresql.recovery.wal import archive_error
from hasteward_sql.postgresql.recovery.wal_pieces import CONFIGURATION_SECTION, FILES_SECTION, HEADER
from hasteward_sql.postgresql.recovery.wal_route import WalPart, WalRoute

_EXTRACT = 'umask 077; mkdir "$1" && exec tar -xf - -C "$1"'
#: $1 is the folder. The base backup has the WAL up to its end, which is $3 bytes into the segment $2. Its
#: files are named as `WalReader` needs them; what they hold after that end is not proven, and gives way to
#: the pieces. The other arguments are empty history files, which keep the promoted server from taking their
#: timelines.
_JOIN = r"""trap 'exit 143' TERM
set -e
cd "$1"
for f in data/pg_wal/????????????????????????; do
  n=${f##*/}; n=00000001${n#????????}
  if [ "$n" = "$2" ] && [ -f "wal/$n" ]; then
    { head -c "$3" "$f"; tail -c "+$(($3 + 1))" "wal/$n"; } >joined
    mv joined "wal/$n"; rm "$f"
  elif [ -f "wal/$n" ]; then rm "$f"
  else mv "$f" "wal/$n"
  fi
done
shift 3
for h do : >"$h"; done
"""
_VERIFY = 'command -v pg_verifybackup >/dev/null || exit 0; exec pg_verifybackup -q -n "$1/data"'


def fetch_files(
    context: EngineContext, location: ScratchLocation, source: RestoreSource, route: WalRoute
) -> Any:
    """Fill the folders ``data`` and ``wal``, and return the configuration in the base backup."""
    cancelled = threading.Event()
    algorithm = capture(context, location.place, ["true"]).algorithm
    with ThreadPoolExecutor(1) as pool:
        wal = pool.submit(
            _extract, context, location, "wal", _segments(route, cancelled), algorithm=algorithm
        )
        try:
            configuration = _fetch_base(context, location, source, wal, algorithm)
            wal.result()
        except (RunFailed, Unproven) as error:
            if not (wal.done() and wal.exception()):  # The error of a piece has this hint already.
                check = Suggestion("check", read_data=True)
                error.add_hint(Hint("a check finds damage, so that an older base backup is taken: ", check))
            raise
        finally:
            cancelled.set()
    return configuration


def _fetch_base(
    context: EngineContext,
    location: ScratchLocation,
    source: RestoreSource,
    wal: Future[None],
    algorithm: Algorithm,
) -> Any:
    def reported(chunks: Iterator[memoryview], total: int) -> Iterator[memoryview]:
        done = 0
        for chunk in chunks:
            if wal.done():
                wal.result()  # A failure need not wait for the whole base backup.
            if (done + len(chunk)) // (16 * MIB) > done // (16 * MIB):
                context.reporter.emit(Progress("recover", done, total))
            done += len(chunk)
            yield chunk

    configuration = None
    for section, content in source.read([CONFIGURATION_SECTION, FILES_SECTION]):
        if section.kind == CONFIGURATION_SECTION:
            configuration = json.loads(decoded(b"".join(map(bytes, content))))
        else:
            # If the host can compute the stored digest, nothing needs to be computed here.
            known = section.digest if algorithm == section.algorithm else ""
            tar = reported(content.fed() if known else iter(content), section.length)
            _extract(context, location, "data", tar, algorithm=algorithm, known=known)
    return configuration


def _extract(
    context: EngineContext,
    location: ScratchLocation,
    name: str,
    tar: Iterator[bytes | memoryview],
    *,
    algorithm: Algorithm,
    known: str = "",
) -> None:
    argv = ["sh", "-c", _EXTRACT, "sh", f"{location.folder}/{name}"]
    upload(
        context, location.place, argv, tar, what="tar", algorithm=algorithm, known=known, with_digest=False
    )


def _segments(route: WalRoute, cancelled: threading.Event) -> Iterator[bytes | memoryview]:
    """Yield a tar of the route's WAL as whole segments, with zeros before its start and after its end."""
    size = route.history.segment_size
    before = route.base.backup.stop % size
    position = route.base.backup.stop - before
    sources = [_zeros(before), *map(_bytes_of, route.parts), _zeros(-route.last.end % size)]
    for chunk in (memoryview(chunk) for source in sources for chunk in source):
        if cancelled.is_set():
            raise RunFailed("the base backup could not be restored")
        rest = chunk
        while rest:
            if position % size == 0:
                member = tarfile.TarInfo(segment_file(route, position))
                member.size, member.mode = size, 0o600
                yield member.tobuf(tarfile.USTAR_FORMAT)
            part = rest[: size - position % size]
            yield part
            position += len(part)
            rest = rest[len(part) :]
    yield bytes(tarfile.RECORDSIZE)


def segment_file(route: WalRoute, position: int) -> str:
    """Return the name that the segment with this position has in the folder ``wal``."""
    return "00000001" + route.history.segment(position // route.history.segment_size)[8:]


def _zeros(count: int) -> Iterator[bytes]:
    for done in range(0, count, MIB):
        yield bytes(min(MIB, count - done))


def _bytes_of(part: WalPart) -> Iterator[bytes]:
    """Yield a part of a piece. All of the piece is read, because only its end proves it."""
    saved = part.piece.range
    position = saved.start
    with part.piece.open() as piece:
        is_known = piece.read(len(HEADER)) == HEADER
        while is_known and (chunk := piece.read(MIB)):
            yield chunk[max(0, part.span.start - position) : max(0, part.span.stop - position)]
            position += len(chunk)
    if not is_known or position != saved.end:
        raise Unproven(
            f"a piece of {saved.file} does not hold the WAL that its tags name", code="proof.piece"
        )


def verify_files(context: EngineContext, location: ScratchLocation, route: WalRoute, hint: str) -> None:
    """Raise Refused unless the files have the checksums that the server has computed for the base backup."""
    answer = capture(context, location.place, ["sh", "-c", _VERIFY, "sh", location.folder])
    if answer.exit_status:
        raise archive_error(f"base backup {route.base.backup.name}", answer.stderr, hint)


def join_wal(
    context: EngineContext, location: ScratchLocation, route: WalRoute, newest_timeline: int
) -> None:
    """Put the base backup's own WAL before the pieces. The promoted server will follow `newest_timeline`."""
    stop = route.base.backup.stop
    taken = [f"{timeline:08X}.history" for timeline in range(route.history.timeline + 1, newest_timeline + 1)]
    arguments = (location.folder, segment_file(route, stop), str(stop % route.history.segment_size), *taken)
    answer = capture(context, location.place, ["sh", "-c", _JOIN, "sh", *arguments])
    if answer.exit_status:
        raise Refused(
            f"the base backup's own WAL cannot be used: {one_line(answer.stderr)}",
            hint="check the free space in the scratch directory, or name another base backup with --snapshot",
            code="recovery.archive",
        )
