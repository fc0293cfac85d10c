"""Summarize the end of a run, short enough for the termination message of a Kubernetes Job.

The operator reads it there.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any

from hasteward.app.output.document import Result, stamp
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.lost_connection import ConnectionLost

if TYPE_CHECKING:
    from hasteward.app.output.results import Envelope

Facts = Mapping[str, Any]

#: the kubelet truncates longer termination messages
LIMIT = 4096
#: maximum lengths of a text, tried in this order until the whole summary fits
_LENGTHS = (1500, 700, 300, 100, 30)


@dataclass(frozen=True, slots=True)
class Summary:
    """How a run has ended. `status` is None if it is not known, for example after a kill. `error` and
    `message` are the code and the text of the error, "" if there is none; `hint` is its advice, if the run
    has no result or reports broken logs. `facts` come from `Result.summarize`.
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


def summary_of(
    answer: Envelope, clean: Callable[[str], str], failure: HastewardError | None = None
) -> Summary:
    """Summarize an answer for a Job's termination message.

    `clean` removes secrets from a text. `failure` is the error that has ended the run.
    """
    error = answer.errors[0] if answer.errors else None
    facts = dict(answer.data.summarize()) if isinstance(answer.data, Result) else {}
    if "token" in facts:
        # whoever confirms a plan must see the warnings
        facts["warnings"] = [warning.message for warning in answer.warnings]
    if any(warning.code == "repository.space" for warning in answer.warnings):
        facts["nearlyFull"] = True
    # The advice after a break keeps the user from backing up a server that has lost its data.
    needs_hint = not facts or (error is not None and error.code == "logs.broken")
    facts = _map_strings(facts, clean)
    if isinstance(failure, ConnectionLost):
        facts["lostAt"] = failure.table_id
    if failure and failure.needs_person:
        facts["needsPerson"] = True
    return Summary(
        command=answer.command,
        run=answer.run_id,
        status=ExitCode(answer.exit_code),
        begun=answer.timestamp,
        ended=answer.timestamp + timedelta(milliseconds=answer.duration_ms),
        error=error.code if error else "",
        message=clean(error.message) if error else "",
        facts=facts,
        hint=clean(error.hint) if error and needs_hint else "",
    )


def text_of(summary: Summary) -> str:
    """Encode the summary as JSON of at most `LIMIT` bytes.

    Long texts and lists are shortened with an ellipsis. If that is not enough, the facts are left out.
    """
    document = {
        "command": summary.command,
        "run": summary.run,
        "exitCode": summary.status,
        "begun": stamp(summary.begun),
        "ended": stamp(summary.ended),
        "error": summary.error,
        "message": summary.message,
        "facts": summary.facts,
    }
    if summary.hint:
        document["hint"] = summary.hint
    for length in _LENGTHS:
        text = json.dumps(_truncate(document, length), separators=(",", ":"))
        if len(text) <= LIMIT:
            return text
    return json.dumps(_truncate(document | {"facts": {}}, _LENGTHS[-1]), separators=(",", ":"))


def parse(text: str) -> Summary | None:
    """Parse the result of `text_of`; None if it is another text, such as the last output of a program."""
    try:
        document = json.loads(text)
        return Summary(
            str(document["command"]),
            str(document["run"]),
            None if document["exitCode"] is None else ExitCode(document["exitCode"]),
            datetime.fromisoformat(document["begun"]),
            datetime.fromisoformat(document["ended"]),
            str(document["error"]),
            str(document["message"]),
            dict(document["facts"]),
            str(document.get("hint", "")),
        )
    except ValueError, KeyError, TypeError:
        return None


def _map_strings(value: Any, change: Callable[[str], str]) -> Any:
    """Apply `change` to every string in a nested value, including the keys of mappings."""
    if isinstance(value, str):
        return change(value)
    if isinstance(value, Mapping):
        return {change(key): _map_strings(item, change) for key, item in value.items()}
    return [_map_strings(item, change) for item in value] if isinstance(value, list | tuple) else value


def _truncate(value: Any, length: int) -> Any:
    """Shorten a nested value: texts to `length` characters, lists and mappings to a tenth as many items.

    A mapping keeps at least as many items as the summary has required keys, so that it can still be parsed.
    """
    max_items = length // 10
    if isinstance(value, str):
        return value if len(value) <= length else value[: length - 1] + "…"
    if isinstance(value, Mapping):
        kept = list(value.items())[: max(max_items, len(_TOP_LEVEL_KEYS))]
        return {_truncate(key, length): _truncate(item, length) for key, item in kept}
    if isinstance(value, list | tuple):
        kept = [_truncate(item, length) for item in value[:max_items]]
        return kept if len(value) <= max_items else [*kept, "…"]
    return value


#: the keys of the document, which are always kept
_TOP_LEVEL_KEYS = ("command", "run", "exitCode", "begun", "ended", "error", "message", "facts")
