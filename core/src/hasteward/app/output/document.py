"""Convert dataclasses to JSON, with names in camelCase and times in RFC 3339 and UTC."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.domain.run import RunPart


def camel(name: str) -> str:
    """Convert a name to camelCase: ``run_id`` becomes ``runId``."""
    head, *tail = name.split("_")
    return head + "".join(word.capitalize() for word in tail)


class Result:
    """The base class of a command's result, which is a dataclass: ``--output json`` prints its fields.

    Their names become camelCase. Pydantic generates the JSON Schema from their types.
    ``hasteward.testing.Result`` is another class: the output of a fake program.
    """

    __slots__ = ()
    __pydantic_config__: ClassVar[dict[str, Any]] = {"alias_generator": camel}

    @property
    def status(self) -> ExitCode:
        """The exit status of a run with this result. It is not part of the JSON."""
        return ExitCode.OK

    @property
    def errors_within(self) -> tuple[Any, ...]:
        """The `ErrorData` of the parts that failed, if `status` is not OK. They become the `errors` of the
        answer, where hooks, notices and the operator look for the reason.
        """
        return ()

    @property
    def run_parts(self) -> tuple[RunPart, ...] | None:
        """The parts that succeed or fail by themselves, for messages; None if the run is one piece."""
        return None

    def summarize(self) -> Mapping[str, Any]:
        """Return the few facts that a Kubernetes Job reports in its termination message.

        The operator uses them for its status, metrics and Events.
        """
        return {}


def stamp(moment: datetime) -> str:
    """Format a time as RFC 3339 in UTC, with milliseconds only if it has a fraction of a second."""
    moment = moment.astimezone(UTC)
    precision = "milliseconds" if moment.microsecond else "seconds"
    return moment.isoformat(timespec=precision).removesuffix("+00:00") + "Z"


@cache
def _keys(kind: type) -> list[tuple[str, str]]:
    """Return the key in JSON and the name of each field of a dataclass."""
    return [(camel(field.name), field.name) for field in dataclasses.fields(kind)]


def _json_compatible(value: Any) -> Any:
    """Convert a value that `json` cannot encode. Keys of mappings are data and stay as they are."""
    if dataclasses.is_dataclass(value):
        kind: type = type(value)
        return {key: getattr(value, name) for key, name in _keys(kind)}
    if isinstance(value, datetime):
        return stamp(value)
    if isinstance(value, Mapping):
        return dict(value)
    return sorted(value) if isinstance(value, set | frozenset) else str(value)


def dumps(value: Any, *, indent: int | None = None, lead: Mapping[str, str] | None = None) -> str:
    """Encode `value` as one JSON document. The items of `lead` are put before the fields of a dataclass."""
    document = {**lead, **_json_compatible(value)} if lead else value
    # an unreadable character in a name must not break the reader: escapes are plain ASCII
    return json.dumps(document, indent=indent, default=_json_compatible)
