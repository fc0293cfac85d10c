"""The text output of `check`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from hasteward.builtin.check.damage import DamagedPart
from hasteward.builtin.check.rotation import Share
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.prometheus import gauge
from hasteward.cli.render.units import moment, table
from hasteward.domain.units import counted

if TYPE_CHECKING:
    from hasteward.builtin.check.request import RepositoryCheckData
    from hasteward.cli.paint import Paint

#: a lost disk can cause thousands of lines
_SHOWN = 20
_LACKS = {
    DamagedPart.DATA: "a part of its data is damaged or missing",
    DamagedPart.MANIFEST: "its manifest is damaged or missing; its data can be exported by id",
    DamagedPart.SNAPSHOT: "only its manifest exists: the snapshot was lost or removed",
    DamagedPart.INDEX: "the repository's index is damaged",
}


def check(data: RepositoryCheckData, paint: Paint) -> Iterable[str]:
    """The result, the damaged backups, the ones that can be restored, and the next commands."""
    count = counted(data.backups, "backup")
    if data.whole:
        if data.backups:
            yield f"{paint.good('No damage')} in {data.location}: {count}; {_read(data)}"
        else:
            yield f"{paint.warn('No backups')} in {data.location}: nothing can be restored from it"
        if data.leftovers:
            yield (
                f"{counted(data.leftovers, 'manifest')} without a backup: a run has failed or is still"
                " saving, or its snapshot was removed; prune removes what is left"
            )
        return
    if data.damaged:
        lost = f"{len(data.damaged)} of {count} cannot be restored"
        yield f"{paint.bad('Damaged')}: {lost}; {_read(data)}"
        rows = [
            (
                one.id[:8],
                moment(one.time),
                one.type,
                one.namespace,
                one.cluster,
                _LACKS[DamagedPart(one.lacks)],
            )
            for one in data.damaged[:_SHOWN]
        ]
        yield from table(("ID", "TIME", "TYPE", "NAMESPACE", "CLUSTER", "WHY"), rows)
        yield from _more(len(data.damaged))
    else:
        yield f"{paint.warn('Damaged')}, but no backup is known to be hurt ({count}); {_read(data)}"
    yield ""
    yield "Backups that can be restored, as far as their data was read:"
    left = [
        (
            one.namespace,
            one.cluster,
            one.engine,
            f"{one.whole} of {one.backups}",
            f"{one.newest[:8]} {moment(one.time)}" if one.time else paint.bad("none"),
        )
        for one in data.clusters
    ]
    yield from table(("NAMESPACE", "CLUSTER", "ENGINE", "BACKUPS", "NEWEST"), left)
    yield ""
    yield from (f"found: {text}" for text in data.findings[:_SHOWN])
    yield from _more(len(data.findings))
    for text in data.next:
        yield from indented_hint(text)


def _read(data: RepositoryCheckData) -> str:
    share = Share(data.read.parts, data.read.of)
    if data.read_again and not share.whole:
        due = f"{share} of the data and " if share.parts else ""
        return f"{due}the files in which damage was found before were read"
    return f"{share} of the data was read" if share.parts else "no data was read, only the structure"


def _more(count: int) -> Iterable[str]:
    if count > _SHOWN:
        yield f"... and {count - _SHOWN} more (--output json has them all)"


def metrics(data: RepositoryCheckData) -> Iterator[str]:
    """Whether there is damage, and how many backups it affects."""
    where = {"repository": data.location}
    yield from gauge("repository_check_result", "1: no damage was found.", [(where, float(data.whole))])
    yield from gauge("repository_check_timestamp", "Time of the check.", [(where, data.time.timestamp())])
    yield from gauge(
        "repository_damaged_backups", "Backups that cannot be restored.", [(where, len(data.damaged))]
    )
