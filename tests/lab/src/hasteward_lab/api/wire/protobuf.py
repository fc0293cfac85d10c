"""Kubernetes' protobuf envelope, as far as stock kubectl sends it; everything else is 415.

kubectl writes reviews, tokens, namespaces, roles and the like in protobuf and offers nothing else. Answers
are always JSON: every client that accepts protobuf accepts that too.
"""

from __future__ import annotations

import base64
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

Object = dict[str, Any]

MAGIC = b"k8s\x00"
# Protobuf wire types.
_VARINT = 0
_FIXED64 = 1
_LENGTH_DELIMITED = 2


@dataclass(frozen=True)
class Field:
    """One field: its JSON name and how its bytes are read."""

    name: str
    kind: str = "text"
    repeated: bool = False


Message = dict[int, Field]


def _texts(*names: str) -> Message:
    """Describe a protobuf message whose fields are all strings, numbered from 1."""
    return {number: Field(name) for number, name in enumerate(names, start=1)}


def _repeated(name: str, kind: str = "text") -> Field:
    return Field(name, kind, repeated=True)


_META: Message = {
    **_texts("name", "generateName", "namespace", "selfLink", "uid", "resourceVersion"),
    11: Field("labels", "map"),
    12: Field("annotations", "map"),
    13: _repeated("ownerReferences", "owner"),
    14: _repeated("finalizers"),
}
_MESSAGES: dict[str, Message] = {
    "meta": _META,
    "owner": {
        1: Field("kind"),
        3: Field("name"),
        4: Field("uid"),
        5: Field("apiVersion"),
        6: Field("controller", "bool"),
    },
    "named": {3: Field("name"), 1: Field("kind"), 2: Field("namespace")},
    "localName": _texts("name"),
    "access": {1: Field("resourceAttributes", "attributes"), 2: Field("nonResourceAttributes", "path")},
    "attributes": _texts("namespace", "verb", "group", "version", "resource", "subresource", "name"),
    "path": _texts("path", "verb"),
    "othersAccess": {
        1: Field("resourceAttributes", "attributes"),
        2: Field("nonResourceAttributes", "path"),
        3: Field("user"),
        4: _repeated("groups"),
    },
    "rulesSpec": _texts("namespace"),
    "tokenSpec": {1: _repeated("audiences"), 4: Field("expirationSeconds", "int")},
    "phase": _texts("phase"),
    "finalizers": {1: _repeated("finalizers")},
    "rule": {
        1: _repeated("verbs"),
        2: _repeated("apiGroups"),
        3: _repeated("resources"),
        4: _repeated("resourceNames"),
        5: _repeated("nonResourceURLs"),
    },
    "subject": _texts("kind", "apiGroup", "name", "namespace"),
    "roleRef": _texts("apiGroup", "kind", "name"),
    "preconditions": _texts("uid", "resourceVersion"),
    "DeleteOptions": {
        1: Field("gracePeriodSeconds", "int"),
        2: Field("preconditions", "preconditions"),
        3: Field("orphanDependents", "bool"),
        4: Field("propagationPolicy"),
        5: _repeated("dryRun"),
    },
    "Eviction": {1: Field("metadata", "meta"), 2: Field("deleteOptions", "DeleteOptions")},
    "SelfSubjectAccessReview": {2: Field("spec", "access")},
    "SubjectAccessReview": {2: Field("spec", "othersAccess")},
    "LocalSubjectAccessReview": {1: Field("metadata", "meta"), 2: Field("spec", "othersAccess")},
    "SelfSubjectRulesReview": {2: Field("spec", "rulesSpec")},
    "SelfSubjectReview": {1: Field("metadata", "meta")},
    "TokenRequest": {1: Field("metadata", "meta"), 2: Field("spec", "tokenSpec")},
    "Namespace": {1: Field("metadata", "meta"), 2: Field("spec", "finalizers")},
    "ConfigMap": {
        1: Field("metadata", "meta"),
        2: Field("data", "map"),
        3: Field("binaryData", "bytesMap"),
        4: Field("immutable", "bool"),
    },
    "Secret": {
        1: Field("metadata", "meta"),
        2: Field("data", "bytesMap"),
        3: Field("type"),
        4: Field("stringData", "map"),
        5: Field("immutable", "bool"),
    },
    "ServiceAccount": {1: Field("metadata", "meta"), 2: _repeated("secrets", "named")},
    "Role": {1: Field("metadata", "meta"), 2: _repeated("rules", "rule")},
    "ClusterRole": {1: Field("metadata", "meta"), 2: _repeated("rules", "rule")},
    "RoleBinding": {
        1: Field("metadata", "meta"),
        2: _repeated("subjects", "subject"),
        3: Field("roleRef", "roleRef"),
    },
    "ClusterRoleBinding": {
        1: Field("metadata", "meta"),
        2: _repeated("subjects", "subject"),
        3: Field("roleRef", "roleRef"),
    },
}


def decode(data: bytes) -> Object | None:
    """Decode the object in a Kubernetes protobuf envelope; None if its kind or format is unsupported."""
    if not data.startswith(MAGIC):
        return None
    # Field 1 of the envelope is the type (1: apiVersion, 2: kind), and field 2 is the object.
    envelope = dict(_fields(data[len(MAGIC) :]))
    type_meta = {number: bytes(value).decode() for number, value in _fields(envelope.get(1, b""))}
    message = _MESSAGES.get(type_meta.get(2, ""))
    # Lowercase names in _MESSAGES are nested messages, not kinds.
    if message is None or type_meta[2][:1].islower():
        return None
    return {
        "apiVersion": type_meta.get(1, ""),
        "kind": type_meta[2],
        **_decode_message(message, envelope.get(2, b"")),
    }


def _decode_message(message: Message, data: bytes) -> Object:
    """Decode a protobuf message into its JSON form, skipping the fields that `message` does not describe."""
    decoded: Object = {}
    for number, value in _fields(data):
        field = message.get(number)
        if field is None:
            continue
        if field.kind in {"map", "bytesMap"}:
            pair = dict(_fields(value))
            text = pair.get(2, b"")
            content = base64.b64encode(text).decode() if field.kind == "bytesMap" else text.decode()
            decoded.setdefault(field.name, {})[pair.get(1, b"").decode()] = content
            continue
        content = _decode_value(field.kind, value)
        if field.repeated:
            decoded.setdefault(field.name, []).append(content)
        elif content not in ("", {}):
            # An unset field is written as an empty one.
            decoded[field.name] = content
    return decoded


def _decode_value(kind: str, value: Any) -> Any:
    """Convert a raw protobuf value to JSON; `kind` is a scalar type or the name of a nested message."""
    if kind == "int":
        return value
    if kind == "bool":
        return bool(value)
    if kind == "text":
        return bytes(value).decode()
    return _decode_message(_MESSAGES[kind], value)


def _fields(data: bytes) -> Iterator[tuple[int, Any]]:
    """Yield the number and raw value of each field in a protobuf message; fixed-width fields are skipped."""
    offset = 0
    while offset < len(data):
        key, offset = _read_varint(data, offset)
        number, wire_type = key >> 3, key & 7
        if wire_type == _VARINT:
            value, offset = _read_varint(data, offset)
            yield number, value
        elif wire_type == _LENGTH_DELIMITED:
            size, offset = _read_varint(data, offset)
            yield number, data[offset : offset + size]
            offset += size
        else:
            offset += 8 if wire_type == _FIXED64 else 4


def _read_varint(data: bytes, offset: int) -> tuple[int, int]:
    """Decode the protobuf varint at `offset`; return its value and the offset after it."""
    value = shift = 0
    while True:
        byte = data[offset]
        offset += 1
        value |= (byte & 127) << shift
        if byte < 128:
            return value, offset
        shift += 7
