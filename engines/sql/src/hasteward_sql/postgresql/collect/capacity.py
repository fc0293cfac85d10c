"""Free memory and disk space where a server runs."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import (
    Captured,
    EngineContext,
    HastewardError,
    Known,
    Place,
    Question,
    Reading,
    RunFailed,
    Unread,
    capture,
    capture_each,
    located,
)
from hasteward_sql.postgresql.collect.client import one_line
from hasteward_sql.postgresql.facts.capacity import Volume, parse_df, parse_memory

_MEMORY_SCRIPT = """trap 'exit 143' TERM
cd /sys/fs/cgroup && cat memory.max memory.current && grep '^inactive_file ' memory.stat"""
#: pg_wal may be a symbolic link to a volume of its own
DISK = 'd=${PGDATA:-$1}; exec df -Pk "$d" "$d/pg_wal/."'


def free_memory(context: EngineContext, place: Place, name: str) -> Reading[int]:
    """Read how many more bytes the container `name` may use before it is killed."""
    try:
        answer = capture(context, place, ["sh", "-c", _MEMORY_SCRIPT])
    except HastewardError as error:
        return Unread(error.message)
    free = parse_memory(answer.stdout.decode("utf-8", "replace"))
    if free is None:
        return Unread(f"{name} has no memory limit that could be read")
    return Known(free, f"cgroup of {name}")


def volumes(context: EngineContext, place: Place, directory: str) -> tuple[Volume, Volume]:
    """Return the file systems of the data directory and of the WAL, which are often the same.

    `directory` is used if PGDATA is not set in the environment.
    """
    (result,) = volumes_each(context, [place], directory)
    if isinstance(result, Exception):
        raise result
    return result


def volumes_each(
    context: EngineContext, places: Sequence[Place], directory: str
) -> list[tuple[Volume, Volume] | HastewardError | ValueError]:
    """Return the data and WAL file systems of each place, read in parallel.

    For a place that cannot be read, the list holds the error instead.
    """
    argv = ["env", "LC_ALL=C", "sh", "-c", DISK, "sh", directory]
    answers = capture_each(context, [Question(place, argv) for place in places])
    results: list[tuple[Volume, Volume] | HastewardError | ValueError] = []
    for place, answer in zip(places, answers, strict=True):
        try:
            results.append(_parse_volumes(place, answer))
        except (HastewardError, ValueError) as error:
            results.append(error)
    return results


def _parse_volumes(place: Place, answer: Captured | HastewardError) -> tuple[Volume, Volume]:
    """Return the data and WAL file systems from the output of df, or raise if df failed."""
    if isinstance(answer, HastewardError):
        raise answer
    if answer.exit_status != 0:
        raise RunFailed(f"df {located(place)} exited with {answer.exit_status}: {one_line(answer.stderr)}")
    file_systems = parse_df(answer.stdout.decode("utf-8", "replace"))
    return file_systems[0], file_systems[-1]
