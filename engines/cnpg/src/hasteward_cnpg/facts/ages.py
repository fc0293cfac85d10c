"""How long ago something happened, by a timestamp of another machine."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from hasteward import seconds_since

#: a timestamp further in the future cannot be compared with our clock
_SKEW_SECONDS = 60.0


def age_of(moment: Any, now: datetime | None) -> float | None:
    """Return the seconds since an RFC 3339 timestamp; None if it is missing or invalid, or `now` is None.

    Clocks differ, so a timestamp less than a minute in the future has age 0. A later timestamp gives None.
    """
    seconds = seconds_since(moment, now)
    if seconds is None or seconds <= -_SKEW_SECONDS:
        return None
    return max(0.0, seconds)
