"""The time zone that a backup records, so that it has the same day wherever it is pruned from.

The tag is the offset and, if it is known, the name, as in RFC 9557: ``+0100[Europe/Berlin]``. The offset is
for zones without a name, and for machines that do not know the name.
"""

from __future__ import annotations

import functools
from datetime import UTC, datetime, tzinfo


def named(name: str) -> tzinfo | None:
    """The zone with this name in the time zone database; None if there is none."""
    if not name:
        return None
    from zoneinfo import ZoneInfo

    try:
        return ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        return None


def to_tag(local: datetime, name: str) -> str:
    """The tag for a time in the zone `name`; empty for UTC."""
    if name and not name.endswith("UTC"):
        return f"{local:%z}[{name}]"
    return f"{local:%z}" if local.utcoffset() else ""


@functools.cache
def from_tag(tag: str) -> tzinfo:
    """The zone of a tag; UTC if it is empty or not understood."""
    offset, _, name = tag.removesuffix("]").partition("[")
    try:
        return named(name) or datetime.strptime(offset, "%z").tzinfo or UTC
    except ValueError:
        return UTC
