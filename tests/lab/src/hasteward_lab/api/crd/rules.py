"""CEL validation rules (``x-kubernetes-validations``).

Standard CEL functions work; Kubernetes' extensions do not. Transition rules (``oldSelf``) are skipped.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import Any

from hasteward_lab.api.errors import cause

Object = dict[str, Any]

_RULES = "x-kubernetes-validations"


def broken(value: Any, schema: Object, path: str = "") -> Iterator[Object]:
    """Yield a cause for each rule that the value, or a value nested in it, violates."""
    for one in schema.get(_RULES, ()):
        if "oldSelf" not in one["rule"] and (why := _violation(one, value)):
            kind = schema.get("type", "object")
            yield cause(path, f'Invalid value: "{kind}": {why}')
    if isinstance(value, dict):
        known, extra = schema.get("properties", {}), schema.get("additionalProperties")
        for key, below in value.items():
            inner = known.get(key, extra)
            if isinstance(inner, dict):
                yield from broken(below, inner, f"{path}.{key}".lstrip("."))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from broken(item, schema.get("items") or {}, f"{path}[{index}]")


def _violation(one: Object, value: Any) -> str:
    """Evaluate a rule; returns its failure message, or "" if it passes."""
    found = _compiled(one["rule"]).eval(data={"self": value})
    if found.value() is True:
        return ""
    message = str(one.get("message") or f"failed rule: {one['rule']}")
    return message if found.value() is False else f"{found.value()} evaluating rule: {message}"


@lru_cache(maxsize=256)
def _compiled(rule: str) -> Any:
    # Imported late: only objects with CEL rules need it.
    from cel_expr_python import cel

    return cel.NewEnv(variables={"self": cel.Type.DYN}).compile(rule)
