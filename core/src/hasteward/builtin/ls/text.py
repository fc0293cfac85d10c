"""The text output of `ls`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from hasteward.cli.render.units import Verbatim, moment, table
from hasteward.domain.units import size
from hasteward.kit.quoting import shell_word

if TYPE_CHECKING:
    from hasteward.builtin.ls.request import LsData, LsRequest
    from hasteward.cli.paint import Paint
    from hasteward.domain.contents import Item

_SIZE_OF = {"dump": " in the backup", "disk": " on disk"}
_OFFERS = {"as": "--as NAME restores it under another name.", "into": "--into DIR restores it elsewhere."}


def listing(data: LsData, paint: Paint, *, asked: LsRequest, complete: Callable[[str], str]) -> Iterator[str]:
    """The snapshot, the entries, and the restore. `complete` adds the flags of this run to a command."""
    cluster, entry = data.cluster, data.entry
    yield f"{paint.bold(data.snapshot[:8])}  {moment(data.time)}  {cluster.namespace}/{cluster.name}"
    if rows := [_row(item, full=asked.recursive) for item in (data.entries if entry.opens else [entry])]:
        columns = zip(("KIND", "SIZE", "MODIFIED", "NAME"), *rows, strict=True)
        header, *cells = zip(*(column for column in columns if any(column[1:])), strict=True)
        yield from map(Verbatim, table(header, cells, right=("SIZE",)))
    else:
        yield "No entries."
    if len(data.entries) < data.total:
        end = data.offset + len(data.entries)
        more = f"; --offset {end} lists the next" if end < data.total else ""
        yield f"{len(data.entries)} of {data.total} entries{more}."
    yield from (f"note: {note}" for note in data.notes)
    if entry.restore is None:
        yield "It cannot be restored by itself." if entry.place else "`hasteward export` saves it as a file."
        return
    if asked.match and entry.opens:
        yield "This restores ALL of it, not only what matches. For one entry, give its name to hasteward ls."
    yield from (_OFFERS[name] for name in entry.offers if name in _OFFERS)
    given = [
        (f"--{name.replace('_', '-')}", str(value))
        for name, values in {"snapshot": data.snapshot[:8], **entry.restore}.items()
        for value in (values if isinstance(values, tuple) else (values,))
    ]
    # without the names, because one such as FILE would be taken for a placeholder
    bare = " ".join(["hasteward restore", *(f"{flag} x" for flag, _ in given)])
    own = " ".join(
        f"{flag}{'=' if value.startswith('-') else ' '}{shell_word(value)}" for flag, value in given
    )
    yield Verbatim(f"Get it back: hasteward restore {own}{complete(bare).removeprefix(bare)}")


def _row(item: Item, *, full: bool) -> tuple[str, ...]:
    name = " ".join(map(shell_word, item.place)) if full else shell_word(item.name)
    return (
        item.kind,
        "-" if item.size is None else size(item.size) + _SIZE_OF.get(item.size_of, ""),
        moment(item.modified) if item.modified else "",
        f"{name}  ({item.note})" if item.note else name,
    )
