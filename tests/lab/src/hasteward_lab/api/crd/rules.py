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
    for validation in schema.get(_RULES, ()):
        if "oldSelf" in validation["rule"]:
            continue
        message = _violation(validation, value)
        if message:
            kind = schema.get("type", "object")
            yield cause(path, f'Invalid value: "{kind}": {message}')
    if isinstance(value, dict):
        properties, additional = schema.get("properties", {}), schema.get("additionalProperties")
        for key, child in value.items():
            child_schema = properties.get(key, additional)
            if isinstance(child_schema, dict):
                yield from broken(child, child_schema, f"{path}.{key}".lstrip("."))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from broken(item, schema.get("items") or {}, f"{path}[{index}]")


def _violation(validation: Object, value: Any) -> str:
    """Evaluate a rule; returns its failure message, or "" if it passes."""
    result = _compile_cel(validation["rule"]).eval(data={"self": value})
    if result.value() is True:
        return ""
    message = str(validation.get("message") or f"failed rule: {validation['rule']}")
    return message if result.value() is False else f"{result.value()} evaluating rule: {message}"


@lru_cache(maxsize=256)
def _compile_cel(rule: str) -> Any:
    # Imported late: only objects with CEL rules need it.
    from cel_expr_python import cel

    return cel.NewEnv(variables={"self": cel.Type.DYN}).compile(rule)
