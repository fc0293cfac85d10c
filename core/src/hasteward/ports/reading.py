"""Read facts in a way that an error never looks like a fact."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Forbidden, Known, Unread
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import ApiForbidden

#: stall timeout of short queries in seconds; a dump may wait longer
_STALL_SECONDS = 30.0


def attempt[T](source: str, read: Callable[[], T]) -> Known[T] | Unread:
    """Call `read`, and return its result as Known, or its error as Forbidden or Unread.

    `source` says where the fact comes from.
    """
    try:
        return Known(read(), source)
    except ApiForbidden as error:
        return Forbidden(f"{source}: {error.message}")
    except HastewardError as error:
        return Unread(f"{source}: {error.message}")
    except (ValueError, TypeError, KeyError, AttributeError, IndexError) as error:
        return Unread(f"{source}: the answer was not understood ({error})")


def short(context: EngineContext) -> EngineContext:
    """Return a copy of the context with a stall timeout that suits short queries."""
    stall = min(_STALL_SECONDS, context.tuning.stall_seconds)
    return replace(context, tuning=replace(context.tuning, stall_seconds=stall))
