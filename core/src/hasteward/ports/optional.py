"""Ask whether an object has the optional members that a protocol declares."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeGuard


def provides[T](value: object, protocol: Callable[..., T]) -> TypeGuard[T]:
    """Return whether `value` has all the methods and properties of `protocol`.

    Unlike ``isinstance``, this sees through proxies, such as that of ``--verbose``.
    """
    return all(hasattr(value, name) for name in vars(protocol) if not name.startswith("_"))
