"""The text output of `get repositories`."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.cli.render.units import moment, table
from hasteward.domain.units import counted, size
from hasteward_commands.repositories.request import RepositoriesData, State
from hasteward_commands.repositories.results import RepositoryData

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint


def repositories(data: RepositoriesData, paint: Paint, *, wide: bool = False) -> Iterable[str]:
    """Yield a table of the repositories, then their problems. `wide` adds their ids."""
    if not data.repositories:
        yield "No repository is configured, and none was used from this machine."
        yield "  hint: give --backups-path, or write [repositories.NAME] into the configuration file"
        return
    header = ["NAME", "REPOSITORY", "STATUS", "BACKUPS", "SIZE", "NEWEST", "CHECKED"]
    if wide:
        header.append("ID")
    rows = [_row(repository, paint, wide=wide) for repository in data.repositories]
    yield from table(header, rows, right=("BACKUPS", "SIZE"))
    for repository in data.repositories:
        yield from _problem_lines(repository, paint)


def _row(repository: RepositoryData, paint: Paint, *, wide: bool) -> list[str]:
    colours = {State.READY: paint.good, State.FAILED: paint.bad, State.KNOWN: paint.dim}
    colour = colours[State(repository.state)]
    row = [
        repository.name or "-",
        repository.location or "-",
        paint.bad("damaged") if repository.damage_found else colour(repository.state),
        "-" if repository.backups is None else str(repository.backups),
        "-" if repository.size is None else size(repository.size),
        _moment(repository.newest),
        _moment(repository.checked),
    ]
    if wide:
        row.append(repository.id[:10] or "-")
    return row


def _problem_lines(repository: RepositoryData, paint: Paint) -> Iterable[str]:
    """Yield why the repository could not be opened, and its known damage."""
    label = repository.name or repository.location
    if repository.state == State.FAILED:
        yield f"{paint.bad(label or 'error')}: {repository.reason}"
    elif repository.state == State.KNOWN and repository.name:
        yield f"{repository.name}: {repository.reason}"
    if repository.damage_found:
        damage = f"`hasteward check` found damage at {moment(repository.damage_found)}"
        if repository.damaged:
            damage += f"; {counted(repository.damaged, 'backup')} cannot be restored"
        yield f"{paint.bad(label)}: {damage}"


def _moment(time: datetime | None) -> str:
    return "-" if time is None else moment(time)
