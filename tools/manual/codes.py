"""Generates codes.md. Errors and warnings come from the source, the other codes from docs/codes."""

from __future__ import annotations

import itertools
import re
import tomllib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from typing import Any

from code_search import find_codes
from messages import Message, messages
from pieces import code, table
from source_index import ROOT
from templates import has_words, tidied

from hasteward.app.output import report
from hasteward.cli.parsing.corrections import BadUsage
from hasteward.cli.termination_message import RETRY_STATUS
from hasteward.domain import errors
from hasteward.domain.errors import ExitCode

#: One call in the source can word its message in many ways. The index shows the first of them.
MAX_WORDINGS = 3
#: Without a hint, an error with one of these codes is usually caught and worded again.
_VAGUE_CODES = {
    errors.RunFailed.code,
    errors.InvalidInput.code,
    errors.DependencyError.code,
    errors.Unproven.code,
}
#: stands for a message or a hint that is put together wholly at run time
_DEPENDS = "*depends on the case*"
STATUSES = {
    ExitCode.OK: "The command succeeded.",
    ExitCode.FAILED: "The work failed.",
    ExitCode.USAGE: "The command line could not be parsed.",
    ExitCode.INVALID: "A value or the configuration is invalid, or names something that does not exist.",
    ExitCode.DEPENDENCY: "A program, a server, the Kubernetes API or a permission is missing.",
    ExitCode.PARTIAL: "Only part of the work was done, as when a backup has shrunk or a restore lacks rows.",
    ExitCode.NO_REPOSITORY: "There is no repository at the path (as in restic).",
    ExitCode.REPOSITORY_LOCKED: "The repository is locked (as in restic).",
    ExitCode.WRONG_PASSWORD: "The password does not open the repository (as in restic).",
    ExitCode.UNHEALTHY: "A cluster is unhealthy, or something needs attention.",
    ExitCode.REFUSED: "A safety check refused the command. Nothing was changed, or the changes were undone.",
    ExitCode.UNPROVEN: "A checksum, a repository check or a restore test failed. No backup was saved.",
    ExitCode.INTERRUPTED: "SIGINT or SIGTERM interrupted the command.",
}
RETRY = "Only in the operator's Jobs: the run had a temporary error and no result, so the Job may retry."
INTRODUCTION = """\
Look up an [exit status](#exit-statuses), an [error](#errors), a [gap](#gaps) in a backup,
a [warning](#warnings), an [alert](#status-and-alerts) or a [finding](#findings) of triage.
Codes are stable, so scripts can rely on them.

With `--verbose`, a command that fails prints the code of its error. With `--output json`, the codes are in
the fields `errors[].code` and `warnings[].code`. The file of `--report` has the codes too, and
hooks get the error's code in `HASTEWARD_ERROR`. Triage prints the code of each finding in square brackets.

## Exit statuses

Treat any other status as a failure. [Commands](commands.md) lists the statuses of each command.
"""
ERRORS = """\
## Errors

These are the messages as hasteward prints them, with `<name>` for the details of your case. The hint follows
after `next:` or `hint:`. Of several hints, hasteward prints the one that fits. If an error concerns only
a part of the work, such as one of several repositories, the status is 5.

In [JSON](json.md), an error also has a `category`, and `retryable` says whether the same command may succeed
later. An error without a specific code has one of these general codes:
"""
WARNINGS = """\
## Warnings

A warning does not change the exit status. Unlike a [gap](#gaps), it does not have to be accepted.
A message about [data that a restore passes over](../recovery/restore.md#choose-a-backup) goes on with
the time of that data and the command that restores it. If that is routine, it is only a note in the plan
and the result.
"""


def codes() -> Iterator[str]:
    """Render the page. Exit if a code has no row, or if a written row has no code."""
    lacks, gaps, alerts, findings = map(_written_sections, ("lacks", "gaps", "alerts", "findings"))
    written = [name for section in (*lacks, *gaps, *alerts, *findings) for name in section.get("codes", ())]
    telling = [message for message in messages() if _tells_something(message)]
    generated = {message.code for message in telling} | _general_codes().keys()
    in_source = find_codes([*written, *generated]) | {message.code for message in messages()}
    require_rows(in_source, generated, written)

    yield "# Error codes and exit statuses"
    yield INTRODUCTION
    yield from _status_table()
    yield ERRORS
    yield from _category_table()
    yield from _error_tables([message for message in telling if message.status])
    yield from _written_tables([*lacks, *gaps])
    yield WARNINGS
    # A gap is printed as a warning too.
    gap_codes = {name for section in gaps for name in section.get("codes", ())}
    warnings = (message for message in telling if not message.status and message.code not in gap_codes)
    rows = [(code(message.code), _text(message)) for message in _first_wordings(warnings)]
    yield from table(("code", "message"), dict.fromkeys(rows))
    yield from _written_tables([*alerts, *findings])


def require_rows(in_source: AbstractSet[str], generated: AbstractSet[str], written: Sequence[str]) -> None:
    """Exit with a list of the codes without a row, and of the written rows that are repeated or left over."""
    no_row = "has neither a literal message, nor a `#:` comment above its message, nor a row in docs/codes"
    problems = [f"{name} {no_row}" for name in in_source - generated - set(written)]
    problems += [f"{name} is in docs/codes, but not in the source" for name in set(written) - in_source]
    problems += [f"{name} has several rows in docs/codes" for name in set(written) if written.count(name) > 1]
    if problems:
        raise SystemExit("\n".join(sorted(problems)))


def _tells_something(message: Message) -> bool:
    """Return whether a message is worth a row."""
    has_hint = any(map(has_words, message.hints))
    if message.code in _VAGUE_CODES:
        return has_hint
    return has_hint or has_words(message.text) or bool(message.description)


def _first_wordings(all_messages: Iterable[Message]) -> Iterator[Message]:
    shown: Counter[tuple[str, str]] = Counter()
    for message in all_messages:
        shown[message.code, message.place] += 1
        if shown[message.code, message.place] <= MAX_WORDINGS:
            yield message


def _error_tables(all_errors: Sequence[Message]) -> Iterator[str]:
    """Yield a table for each first part of a code. Equal messages share a row."""
    groups = itertools.groupby(_first_wordings(all_errors), lambda error: error.code.partition(".")[0])
    for group, group_errors in groups:
        hints: dict[tuple[str, str, str], list[str]] = defaultdict(list)
        for error in group_errors:
            hints[code(error.code), str(error.status), _text(error)] += error.hints
        yield f"### {group}\n"
        rows = [(*cells, _hints(row_hints)) for cells, row_hints in hints.items()]
        yield from table(("code", "status", "message", "hint"), rows)


def _text(message: Message) -> str:
    return message.description or (_escaped(message.text) if has_words(message.text) else _DEPENDS)


def _hints(hints: Sequence[str]) -> str:
    literal = list(dict.fromkeys(filter(has_words, hints)))
    if hints and not literal:
        return _DEPENDS
    return " *or* ".join(map(_escaped, literal[:MAX_WORDINGS]))


def _escaped(text: str) -> str:
    """Return a message as one line of Markdown, in which only backticks keep their meaning."""
    pieces = re.split(r"(`[^`]+`)", " ".join(tidied(text).replace("\n", "; ").split()))
    return "".join(
        piece if number % 2 else re.sub(r"[\\<*`\[]|(?<![a-zA-Z0-9])_", r"\\\g<0>", piece)
        for number, piece in enumerate(pieces)
    )


def _written_sections(part: str) -> list[dict[str, Any]]:
    return tomllib.loads((ROOT / f"docs/codes/{part}.toml").read_text("utf-8"))["section"]


def _written_tables(sections: Iterable[dict[str, Any]]) -> Iterator[str]:
    for section in sections:
        yield section["heading"] + "\n"
        if "text" in section:
            yield section["text"]
        if entries := sorted(section.get("codes", {}).items()):
            yield from table(("code", "cause", "remedy"), [(code(name), *texts) for name, texts in entries])


def _status_table() -> Iterator[str]:
    rows = {status.value: (status.name, STATUSES[status]) for status in ExitCode}
    rows[RETRY_STATUS] = ("", RETRY)
    return table(("status", "name", "meaning"), [(str(number), *rows[number]) for number in sorted(rows)])


def _general_codes() -> dict[str, errors.HastewardError]:
    """Return an error of each general class, by its code."""
    classes = [value for value in (BadUsage, *vars(errors).values()) if isinstance(value, type)]
    return {kind.code: kind("") for kind in classes if issubclass(kind, errors.HastewardError)}


def _category_table() -> Iterator[str]:
    rows = [
        (str(error.exit_code), code(error.code), report.category(error), "yes" if error.retryable else "no")
        for error in sorted(_general_codes().values(), key=lambda error: error.exit_code)
    ]
    return table(("status", "general code", "category", "retryable"), rows)
