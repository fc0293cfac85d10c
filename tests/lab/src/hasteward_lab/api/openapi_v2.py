"""`/openapi/v2` in protobuf, for kubectl before 1.27."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from hasteward_lab.api import openapi
from hasteward_lab.api.catalog import Catalog
from hasteward_lab.api.discovery import VERSION

Object = dict[str, Any]

# kubectl requests this type with an `@`, but cannot parse that form in the response.
CONTENT_TYPE = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
_PRESERVE_UNKNOWN = "x-kubernetes-preserve-unknown-fields"
# Protobuf field numbers of a schema's string fields.
_TEXTS = {"format": 2, "title": 3, "description": 4, "pattern": 13}
# Protobuf field numbers of a schema's other fields.
_DEFAULT = 5
_REQUIRED = 19
_ADDITIONAL = 21
_TYPE = 22
_ITEMS = 23
_PROPERTIES = 25
_EXTENSION = 31


def document(catalog: Catalog) -> bytes:
    """Encode the schemas of the custom resources; built-in kinds are left out."""
    schemas: Object = {}
    for name, version in catalog.group_versions():
        for title, schema in openapi.document(catalog, name, version)["components"]["schemas"].items():
            if _PRESERVE_UNKNOWN not in schema:
                schemas[title] = schema
    definitions = b"".join(_field(1, _named(name, _encode_schema(row))) for name, row in schemas.items())
    info = _text_field(1, "Kubernetes") + _text_field(2, str(VERSION["gitVersion"]))
    # The fields are: swagger version, info, paths and definitions.
    return _text_field(1, "2.0") + _field(2, info) + _field(8, b"") + _field(9, definitions)


def _encode_schema(schema: Object) -> bytes:
    """Encode an OpenAPI v3 schema as the protobuf message of a v2 schema."""
    reference = schema.get("$ref")
    if reference:
        return _text_field(1, reference.replace("#/components/schemas/", "#/definitions/"))
    if schema.get(_PRESERVE_UNKNOWN):
        # A schema that preserves unknown fields must not describe its content.
        content_keys = {"properties", "items", "additionalProperties", "type", "default"}
        schema = {key: value for key, value in schema.items() if key not in content_keys}
    parts = [_text_field(number, schema[name]) for name, number in _TEXTS.items() if name in schema]
    if "default" in schema:
        parts.append(_field(_DEFAULT, _yaml_value(schema["default"])))
    parts += [_text_field(_REQUIRED, name) for name in schema.get("required", [])]
    if isinstance(schema.get("additionalProperties"), dict):
        parts.append(_field(_ADDITIONAL, _field(1, _encode_schema(schema["additionalProperties"]))))
    if "type" in schema:
        parts.append(_field(_TYPE, _text_field(1, schema["type"])))
    if "items" in schema:
        parts.append(_field(_ITEMS, _field(1, _encode_schema(schema["items"]))))
    alternatives = schema.get("allOf", [])
    if len(alternatives) == 1 and "$ref" in alternatives[0]:
        return _encode_schema(alternatives[0])
    if "properties" in schema:
        properties = (
            _field(1, _named(name, _encode_schema(child))) for name, child in schema["properties"].items()
        )
        parts.append(_field(_PROPERTIES, b"".join(properties)))
    extensions = ((key, value) for key, value in schema.items() if key.startswith("x-"))
    parts += [_field(_EXTENSION, _named(key, _yaml_value(value))) for key, value in extensions]
    return b"".join(parts)


def _named(name: str, value: bytes) -> bytes:
    """Encode a protobuf message that pairs a name with an encoded value."""
    return _text_field(1, name) + _field(2, value)


def _yaml_value(value: Any) -> bytes:
    """Encode a value as YAML (JSON is valid YAML)."""
    return _text_field(2, json.dumps(value))


def _text_field(number: int, value: str) -> bytes:
    return _field(number, value.encode())


def _field(number: int, value: bytes) -> bytes:
    """Encode a length-delimited protobuf field (wire type 2)."""
    return bytes((*_varint(number << 3 | 2), *_varint(len(value)))) + value


def _varint(value: int) -> Iterable[int]:
    """Yield the bytes of a protobuf varint: seven bits each, the lowest first."""
    while value > 0x7F:
        yield value & 0x7F | 0x80
        value >>= 7
    yield value
