"""The text output of `get repositories`."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.builtin.repositories.request import RepositoriesData, RepositoryData, State
from hasteward.cli.render.units import moment, table
from hasteward.domain.units import counted, size

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint


def repositories(data: RepositoriesData, paint: Paint, *, wide: bool = False) -> Iterable[str]:
    """One line per repository, then the reasons for those that cannot be opened."""
    if not data.repositories:
        yield "No repository is configured, and none was used from this machine."
        yield "  hint: give --backups-path, or write [repositories.NAME] into the configuration file"
        return
    marks = {State.READY: paint.good, State.FAILED: paint.bad, State.KNOWN: paint.dim}
    rows = [
        (
            one.name or "-",
            one.location or "-",
            paint.bad("damaged") if one.damage_found else marks[State(one.state)](one.state),
            *_numbers(one),
            _moment(one.newest),
            _moment(one.checked),
            *((one.id[:10] or "-",) if wide else ()),
        )
        for one in data.repositories
    ]
    header = (
        "NAME",
        "REPOSITORY",
        "STATUS",
        "BACKUPS",
        "SIZE",
        "NEWEST",
        "CHECKED",
        *(("ID",) if wide else ()),
    )
    yield from table(header, rows, right=("BACKUPS", "SIZE"))
    for one in data.repositories:
        if one.state == State.FAILED:
            yield f"{paint.bad(one.name or one.location or 'error')}: {one.reason}"
        elif one.state == State.KNOWN and one.name:
            yield f"{one.name}: {one.reason}"
        if one.damage_found:
            hurt = f"; {counted(one.damaged, 'backup')} cannot be restored" if one.damaged else ""
            found = f"`hasteward check` found damage at {moment(one.damage_found)}"
            yield f"{paint.bad(one.name or one.location)}: {found}{hurt}"


def _numbers(one: RepositoryData) -> tuple[str, str]:
    count = "-" if one.backups is None else str(one.backups)
    return count, "-" if one.size is None else size(one.size)


def _moment(time: datetime | None) -> str:
    return "-" if time is None else moment(time)
