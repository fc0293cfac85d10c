"""The time zone that a backup records, so that it has the same day wherever it is pruned from.

The tag is the offset and, if it is known, the name, as in RFC 9557: ``+0100[Europe/Berlin]``. The offset is
for zones without a name, and for machines that do not know the name.
"""

from __future__ import annotations

import functools
from datetime import UTC, datetime, tzinfo


def zone_by_name(name: str) -> tzinfo | None:
    """Return the zone with this name in the time zone database; None if there is none."""
    if not name:
        return None
    from zoneinfo import ZoneInfo

    try:
        return ZoneInfo(name)
    except KeyError, ValueError, OSError:
        return None


def to_tag(local: datetime, name: str) -> str:
    """Return the `zone` tag for a local time in the zone `name`, such as ``+0100[Europe/Berlin]``.

    Without a name, the tag is only the offset. For UTC it is empty.
    """
    if name and not name.endswith("UTC"):
        return f"{local:%z}[{name}]"
    return f"{local:%z}" if local.utcoffset() else ""


@functools.cache
def from_tag(tag: str) -> tzinfo:
    """Parse a `zone` tag such as ``+0100[Europe/Berlin]``.

    The offset is used if this machine does not know the name. An empty or invalid tag means UTC.
    """
    offset, _, name = tag.removesuffix("]").partition("[")
    try:
        return zone_by_name(name) or datetime.strptime(offset, "%z").tzinfo or UTC
    except ValueError:
        return UTC
