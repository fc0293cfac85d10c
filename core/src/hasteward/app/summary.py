"""Summarize the end of a run, short enough for the termination message of a Kubernetes Job.

The operator reads it there.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any

from hasteward.app.document import Result, stamp
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.app.results import Envelope

Facts = Mapping[str, Any]

#: the kubelet truncates longer termination messages
LIMIT = 4096
#: maximum lengths of a text, tried in this order until the whole summary fits
_LENGTHS = (1500, 700, 300, 100, 30)


@dataclass(frozen=True, slots=True)
class Summary:
    """How a run has ended. `status` is None if it is not known, for example after a kill. `error` and
    `message` are the code and the text of the error, "" if there is none; `hint` is its advice, if the run
    has no result. `facts` come from `Result.summarize`.
    """

    command: str
    run: str
    status: ExitCode | None
    begun: datetime
    ended: datetime
    error: str = ""
    message: str = ""
    facts: Facts = field(default_factory=dict, hash=False)
    hint: str = ""


def summary_of(made: Envelope, clean: Callable[[str], str]) -> Summary:
    """Summarize an answer. `clean` removes secrets from a text."""
    error = made.errors[0] if made.errors else None
    facts = dict(made.data.summarize()) if isinstance(made.data, Result) else {}
    if "token" in facts:
        # whoever confirms a plan must see them
        facts["warnings"] = [one.message for one in made.warnings]
    if any(warning.code == "repository.space" for warning in made.warnings):
        facts["nearlyFull"] = True
    return Summary(
        made.command,
        made.run_id,
        ExitCode(made.exit_code),
        made.timestamp,
        made.timestamp + timedelta(milliseconds=made.duration_ms),
        error.code if error else "",
        clean(error.message) if error else "",
        _each_text(facts, clean),
        clean(error.hint) if error and not facts else "",
    )


def text_of(summary: Summary) -> str:
    """The summary as JSON of at most `LIMIT` bytes. Long texts and lists are shortened with an ellipsis."""
    document = {
        "command": summary.command,
        "run": summary.run,
        "exitCode": summary.status,
        "begun": stamp(summary.begun),
        "ended": stamp(summary.ended),
        "error": summary.error,
        "message": summary.message,
        "facts": summary.facts,
    } | ({"hint": summary.hint} if summary.hint else {})
    for length in _LENGTHS:
        text = json.dumps(_cut(document, length), separators=(",", ":"))
        if len(text) <= LIMIT:
            return text
    return json.dumps(_cut(document | {"facts": {}}, _LENGTHS[-1]), separators=(",", ":"))


def parse(text: str) -> Summary | None:
    """Parse the result of `text_of`; None if it is another text, such as the last output of a program."""
    try:
        found = json.loads(text)
        return Summary(
            str(found["command"]),
            str(found["run"]),
            None if found["exitCode"] is None else ExitCode(found["exitCode"]),
            datetime.fromisoformat(found["begun"]),
            datetime.fromisoformat(found["ended"]),
            str(found["error"]),
            str(found["message"]),
            dict(found["facts"]),
            str(found.get("hint", "")),
        )
    except (ValueError, KeyError, TypeError):
        return None


def _each_text(value: Any, change: Callable[[str], str]) -> Any:
    if isinstance(value, str):
        return change(value)
    if isinstance(value, Mapping):
        return {change(key): _each_text(one, change) for key, one in value.items()}
    return [_each_text(one, change) for one in value] if isinstance(value, list | tuple) else value


def _cut(value: Any, length: int) -> Any:
    """Shorten texts to `length` characters, and lists to a tenth as many elements."""
    most = length // 10
    if isinstance(value, str):
        return value if len(value) <= length else value[: length - 1] + "…"
    if isinstance(value, Mapping):
        kept = list(value.items())[: max(most, len(_TOP))]
        return {_cut(key, length): _cut(one, length) for key, one in kept}
    if isinstance(value, list | tuple):
        kept = [_cut(one, length) for one in value[:most]]
        return kept if len(value) <= most else [*kept, "…"]
    return value


#: the keys of the document, which are always kept
_TOP = ("command", "run", "exitCode", "begun", "ended", "error", "message", "facts")
