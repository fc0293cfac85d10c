"""Keeps the released names of a dataclass's fields working after the fields were renamed."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from operator import attrgetter
from typing import Any


def keep_old_field_names(cls: Any, **new_names: str) -> None:
    """Let `cls` accept each old name as a constructor keyword and as an attribute: ``old="new"``.

    Type checkers do not see the old names, so new code cannot use them by accident.
    """
    initialise: Callable[..., None] = cls.__init__

    @wraps(initialise)
    def initialise_with_old_names(self: object, *args: object, **keywords: object) -> None:
        for old, new in new_names.items():
            if old in keywords:
                keywords[new] = keywords.pop(old)
        initialise(self, *args, **keywords)

    cls.__init__ = initialise_with_old_names
    for old, new in new_names.items():
        setattr(cls, old, property(attrgetter(new)))
