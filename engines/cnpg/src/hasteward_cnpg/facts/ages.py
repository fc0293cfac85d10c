"""How long ago something happened, by a timestamp of another machine."""

from __future__ import annotations

from datetime import datetime
from typing import Any

#: a timestamp further in the future cannot be compared with our clock
_SKEW_SECONDS = 60.0


def age_of(moment: Any, now: datetime | None) -> float | None:
    """Return the seconds since an RFC 3339 timestamp; None if it is missing or invalid, or `now` is None.

    Clocks differ, so a timestamp less than a minute in the future has age 0. A later timestamp gives None.
    """
    try:
        then = datetime.fromisoformat(str(moment))
    except ValueError:
        return None
    if now is None or then.tzinfo is None:
        return None
    seconds = (now - then).total_seconds()
    return max(0.0, seconds) if seconds > -_SKEW_SECONDS else None
