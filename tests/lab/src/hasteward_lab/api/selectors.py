"""Label and field selectors, compiled to predicates."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import Resource

Object = dict[str, Any]
Match = Callable[[Object], bool]

_SET = re.compile(r"^\s*(?P<key>[^\s!=]+)\s+(?P<op>in|notin)\s+\((?P<values>[^)]*)\)\s*$")
_EQUALITY = re.compile(r"^\s*(?P<key>[^\s!=]+)\s*(?P<op>==|=|!=)\s*(?P<value>\S*)\s*$")
_EXISTS = re.compile(r"^\s*(?P<no>!?)\s*(?P<key>[^\s!=()]+)\s*$")
_COMMON_FIELDS = ("metadata.name", "metadata.namespace")
_FIELDS: dict[str, tuple[str, ...]] = {
    "pods": (
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "status.phase",
        "status.podIP",
        "status.nominatedNodeName",
    ),
    "events": (
        "involvedObject.kind",
        "involvedObject.namespace",
        "involvedObject.name",
        "involvedObject.uid",
        "involvedObject.apiVersion",
        "involvedObject.resourceVersion",
        "involvedObject.fieldPath",
        "regarding.kind",
        "regarding.namespace",
        "regarding.name",
        "regarding.uid",
        "reason",
        "reportingComponent",
        "reportingController",
        "source",
        "type",
    ),
    "secrets": ("type",),
    "namespaces": ("status.phase",),
    "nodes": ("spec.unschedulable",),
    "jobs": ("status.successful",),
    "services": ("spec.clusterIP", "spec.type"),
}


def label_selector(text: str) -> Match:
    """Compile a label selector: equality, sets and existence, joined by commas."""
    tests = [_label_test(part) for part in re.split(r",(?![^(]*\))", text) if part.strip()]

    def match(item: Object) -> bool:
        labels = item["metadata"].get("labels") or {}
        return all(test(labels) for test in tests)

    return match


def _label_test(part: str) -> Callable[[dict[str, str]], bool]:
    """Compile one requirement of a label selector: `app in (a,b)`, `app!=a`, `app` or `!app`."""
    if parsed := _SET.match(part):
        key, values = parsed["key"], {v.strip() for v in parsed["values"].split(",")}
        if parsed["op"] == "in":
            return lambda labels: labels.get(key) in values
        return lambda labels: labels.get(key) not in values
    if parsed := _EQUALITY.match(part):
        key, value = parsed["key"], parsed["value"]
        if parsed["op"] == "!=":
            return lambda labels: labels.get(key) != value
        return lambda labels: labels.get(key) == value
    if parsed := _EXISTS.match(part):
        key, must_exist = parsed["key"], not parsed["no"]
        return lambda labels: (key in labels) is must_exist
    raise ApiError(400, f"unable to parse requirement: {part!r}")


def field_selector(text: str, plural: str = "") -> Match:
    """Compile a field selector over the fields the server knows for that kind."""
    supported = (*_COMMON_FIELDS, *_FIELDS.get(plural, ()))
    tests: list[Match] = []
    for piece in text.split(","):
        part = piece.strip()
        if not part:
            continue
        parsed = _EQUALITY.match(part)
        if not parsed or parsed["key"] not in supported:
            label = part.split("=", 1)[0].rstrip("!")
            raise ApiError(
                400,
                f'Unable to find "{plural}" that match label selector "", field selector "{text}": field '
                f"label not supported: {label}",
            )
        tests.append(_field_test(parsed["key"].split("."), parsed["value"], must_equal=parsed["op"] != "!="))
    return lambda item: all(test(item) for test in tests)


def _field_test(path: list[str], value: str, must_equal: bool) -> Match:
    """Return a predicate that compares the field at `path` with `value`. A missing field counts as ""."""

    def match(item: Object) -> bool:
        actual: Any = item
        for key in path:
            actual = actual.get(key, "") if isinstance(actual, dict) else ""
        return (str(actual) == value) is must_equal

    return match


def both(labels: str, fields: str, resource: Resource) -> Match:
    """Compile a label selector and a field selector into a predicate that requires both."""
    by_label, by_field = label_selector(labels), field_selector(fields, resource.plural)
    return lambda item: by_label(item) and by_field(item)
