"""The text output of `ls`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import compress
from typing import TYPE_CHECKING

from hasteward.cli.render.units import Verbatim, moment, table
from hasteward.domain.quoting import shell_word
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward.domain.units import size

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint
    from hasteward.domain.backups.contents import Item
    from hasteward_commands.ls.request import LsData, LsRequest

_SIZE_OF = {"dump": " in the backup", "disk": " on disk"}
_OFFERS = {"as": "--as NAME restores it under another name.", "into": "--into DIR restores it elsewhere."}


def listing(
    data: LsData,
    paint: Paint,
    *,
    asked: LsRequest,
    restore: Callable[[Flags], Suggestion],
) -> Iterator[str]:
    """Yield the snapshot, its entries, and the command that restores what is listed.

    `restore` makes that command from the flags that select the data.
    """
    cluster = data.cluster
    entry = data.entry
    yield f"{paint.bold(data.snapshot[:8])}  {moment(data.time)}  {cluster.namespace}/{cluster.name}"
    # an entry that cannot contain others, such as a file, is listed itself
    items = data.entries if entry.opens else (entry,)
    if items:
        yield from _item_table(items, full=asked.recursive)
    else:
        yield "No entries."
    if len(data.entries) < data.total:
        end = data.offset + len(data.entries)
        next_page = f"; --offset {end} lists the next" if end < data.total else ""
        yield f"{len(data.entries)} of {data.total} entries{next_page}."
    yield from (f"note: {note}" for note in data.notes)
    if entry.restore is None:
        yield "It cannot be restored by itself." if entry.place else "`hasteward export` saves it as a file."
        return
    if asked.match and entry.opens:
        yield "This restores ALL of it, not only what matches. For one entry, give its name to hasteward ls."
    yield from (_OFFERS[name] for name in entry.offers if name in _OFFERS)
    yield Hint("Get it back: ", restore(Flags(snapshot=data.snapshot[:8], **entry.restore)))


def _item_table(items: Sequence[Item], *, full: bool) -> Iterator[str]:
    """Yield a table of the items, without the columns that are empty in every row."""
    titles = ("KIND", "SIZE", "MODIFIED", "NAME")
    rows = [_row(item, full=full) for item in items]
    is_used = [any(row[column] for row in rows) for column in range(len(titles))]
    if not all(is_used):
        rows = [tuple(compress(row, is_used)) for row in rows]
    yield from map(Verbatim, table(list(compress(titles, is_used)), rows, right=("SIZE",)))


def _row(item: Item, *, full: bool) -> tuple[str, ...]:
    """Return the item's kind, size, modification time and name. With `full`, the name is its whole path."""
    name = " ".join(map(shell_word, item.place)) if full else shell_word(item.name)
    return (
        item.kind,
        "-" if item.size is None else size(item.size) + _SIZE_OF.get(item.size_of, ""),
        moment(item.modified) if item.modified else "",
        f"{name}  ({item.note})" if item.note else name,
    )
