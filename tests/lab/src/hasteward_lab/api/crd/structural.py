"""Structural schemas: pruned, defaulted and validated as the API server does it for custom resources."""

from __future__ import annotations

import copy
import re
from collections.abc import Iterator
from typing import Any

from hasteward_lab.api.crd.rules import broken
from hasteward_lab.api.errors import ApiError, cause, invalid
from hasteward_lab.api.resources import Resource

Object = dict[str, Any]

_PRESERVE_UNKNOWN = "x-kubernetes-preserve-unknown-fields"
_TYPES: dict[str, tuple[type, ...]] = {
    "object": (dict,),
    "array": (list,),
    "string": (str,),
    "boolean": (bool,),
    "integer": (int,),
    "number": (int, float),
}
_STANDARD_FIELDS = ("apiVersion", "kind", "metadata")


def schema_of(version: Object) -> Object:
    """Return the OpenAPI schema of an entry in a CRD's `spec.versions`."""
    schema: Object = (version.get("schema") or {}).get("openAPIV3Schema") or {}
    return schema


def admit(resource: Resource, version: Object, item: Object, *, strict: bool) -> Object:
    """Prune and default a custom resource; 422 if it is invalid, 400 for unknown fields when `strict`."""
    schema = schema_of(version)
    content = {key: value for key, value in item.items() if key not in _STANDARD_FIELDS}
    unknown: list[str] = []
    pruned = prune(content, schema, unknown, "")
    if strict and unknown:
        problems = ", ".join(f'unknown field "{path.lstrip(".")}"' for path in unknown)
        raise ApiError(
            400,
            f'{resource.kind} in version "{resource.version}" cannot be handled as a {resource.kind}: strict '
            f"decoding error: {problems}",
        )
    admitted: Object = {key: item[key] for key in _STANDARD_FIELDS if key in item} | default(pruned, schema)
    causes = [
        error
        for error in validate(admitted, schema, "")
        if error["field"].split(".")[0] not in _STANDARD_FIELDS
    ]
    if not causes:
        causes = list(broken(admitted, schema))
    if causes:
        raise invalid(resource.kind, resource.group, item["metadata"].get("name", ""), causes)
    return admitted


def prune(value: Any, schema: Object, unknown: list[str], path: str) -> Any:
    """Return the value without the fields that the schema lacks, and append their paths to `unknown`."""
    if isinstance(value, dict):
        return _prune_object(value, schema, unknown, path)
    if isinstance(value, list):
        item_schema = schema.get("items") or {_PRESERVE_UNKNOWN: True}
        return [prune(item, item_schema, unknown, f"{path}[{index}]") for index, item in enumerate(value)]
    return value


def _prune_object(value: Object, schema: Object, unknown: list[str], path: str) -> Object:
    """Return the fields of an object that the schema allows; append the other paths to `unknown`."""
    properties = schema.get("properties", {})
    additional = schema.get("additionalProperties")
    keeps_unknown = schema.get(_PRESERVE_UNKNOWN) or schema.get("x-kubernetes-embedded-resource")
    if additional is not None and not keeps_unknown:
        child_schema = additional if isinstance(additional, dict) else {_PRESERVE_UNKNOWN: True}
        return {key: prune(child, child_schema, unknown, f"{path}.{key}") for key, child in value.items()}
    kept = {}
    for key, child in value.items():
        if key in properties:
            kept[key] = prune(child, properties[key], unknown, f"{path}.{key}")
        elif keeps_unknown:
            kept[key] = child
        else:
            unknown.append(f"{path}.{key}")
    return kept


def default(value: Any, schema: Object) -> Any:
    """Fill in the schema's defaults, from the outside in."""
    if isinstance(value, dict):
        result = dict(value)
        for key, child_schema in schema.get("properties", {}).items():
            if key not in result and "default" in child_schema:
                result[key] = copy.deepcopy(child_schema["default"])
            if key in result:
                if result[key] is None and "default" in child_schema and not child_schema.get("nullable"):
                    result[key] = copy.deepcopy(child_schema["default"])
                result[key] = default(result[key], child_schema)
        additional = schema.get("additionalProperties")
        if isinstance(additional, dict):
            properties = schema.get("properties", {})
            result |= {
                key: default(child, additional) for key, child in result.items() if key not in properties
            }
        return result
    if isinstance(value, list) and "items" in schema:
        return [default(item, schema["items"]) for item in value]
    return value


def validate(value: Any, schema: Object, path: str) -> Iterator[Object]:
    """Yield every schema violation of a value."""
    if schema.get("x-kubernetes-int-or-string"):
        if not isinstance(value, int | str) or isinstance(value, bool):
            yield _wrong_type(path, "integer,string", value)
        return
    if value is None and schema.get("nullable"):
        return
    kind = schema.get("type")
    if kind and not _has_type(value, kind):
        yield _wrong_type(path, kind, value)
        return
    if "enum" in schema and value not in schema["enum"]:
        choices = ", ".join(f'"{choice}"' for choice in schema["enum"])
        yield cause(
            path, f'Unsupported value: "{value}": supported values: {choices}', "FieldValueNotSupported"
        )
    if isinstance(value, dict):
        yield from _validate_object(value, schema, path)
    elif isinstance(value, list):
        yield from _validate_array(value, schema, path)
    elif isinstance(value, str):
        yield from _validate_string(value, schema, path)
    elif isinstance(value, int | float) and not isinstance(value, bool):
        yield from _validate_number(value, schema, path)


def _has_type(value: Any, kind: str) -> bool:
    """Return whether a value has an OpenAPI type. Unlike in Python, a boolean is not a number."""
    if not isinstance(value, _TYPES[kind]):
        return False
    return kind == "boolean" or not isinstance(value, bool)


def _wrong_type(path: str, wanted: str, value: Any) -> Object:
    """Build the validation error for a value that does not have the `wanted` OpenAPI type."""
    names = {dict: "object", list: "array", str: "string", bool: "boolean", int: "integer", float: "number"}
    actual_type = names.get(type(value), "null")
    shown_value = f'"{value}"' if isinstance(value, str) else actual_type
    message = f'Invalid value: {shown_value}: {path} in body must be of type {wanted}: "{actual_type}"'
    return cause(path, message, "FieldValueTypeInvalid")


def _validate_object(value: Object, schema: Object, path: str) -> Iterator[Object]:
    """Yield an error for each missing required field, and the schema violations of the present fields."""
    prefix = f"{path}." if path else ""
    for name in schema.get("required", ()):
        if name not in value:
            yield cause(f"{prefix}{name}", "Required value", "FieldValueRequired")
    properties, additional = schema.get("properties", {}), schema.get("additionalProperties")
    for key, child in value.items():
        child_schema = properties.get(key, additional if isinstance(additional, dict) else None)
        if child_schema is not None:
            yield from validate(child, child_schema, f"{prefix}{key}")


def _validate_array(value: list[Any], schema: Object, path: str) -> Iterator[Object]:
    """Yield the schema violations of a list: its length, duplicates in a set or map, and invalid items."""
    if len(value) > schema.get("maxItems", len(value)):
        text = f"Too many: {len(value)}: must have at most {schema['maxItems']} items"
        yield cause(path, text, "FieldValueTooMany")
    if len(value) < schema.get("minItems", 0):
        text = f"Invalid value: {len(value)}: {path} in body should have at least {schema['minItems']} items"
        yield cause(path, text)
    keys = schema.get("x-kubernetes-list-map-keys")
    seen: list[Any] = []
    for index, item in enumerate(value):
        identity = {key: item.get(key) for key in keys} if keys and isinstance(item, dict) else item
        if schema.get("x-kubernetes-list-type") in {"map", "set"} and identity in seen:
            yield cause(f"{path}[{index}]", f"Duplicate value: {identity}", "FieldValueDuplicate")
        seen.append(identity)
        yield from validate(item, schema.get("items") or {}, f"{path}[{index}]")


def _validate_string(value: str, schema: Object, path: str) -> Iterator[Object]:
    if len(value) > schema.get("maxLength", len(value)):
        text = f"Too long: may not be more than {schema['maxLength']} bytes"
        yield cause(path, text, "FieldValueTooLong")
    if len(value) < schema.get("minLength", 0):
        text = f"{path} in body should be at least {schema['minLength']} chars long"
        yield cause(path, f'Invalid value: "{value}": {text}')
    if "pattern" in schema and not re.search(schema["pattern"], value):
        yield cause(path, f"Invalid value: \"{value}\": {path} in body should match '{schema['pattern']}'")


def _validate_number(value: float, schema: Object, path: str) -> Iterator[Object]:
    if "minimum" in schema and value < schema["minimum"]:
        text = f"{path} in body should be greater than or equal to {schema['minimum']}"
        yield cause(path, f"Invalid value: {value}: {text}")
    if "maximum" in schema and value > schema["maximum"]:
        text = f"{path} in body should be less than or equal to {schema['maximum']}"
        yield cause(path, f"Invalid value: {value}: {text}")
