"""Generates codes.md. The codes come from the source, and their causes and remedies from docs/codes."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Sequence
from collections.abc import Set as AbstractSet

from code_search import Usage, find_codes
from pieces import code, table
from refusals import ROOT

from hasteward.app.output import report
from hasteward.cli.parsing.corrections import BadUsage
from hasteward.cli.termination_message import RETRY_STATUS
from hasteward.domain import errors
from hasteward.domain.errors import ExitCode

#: the files in docs/codes, in the order of the page
PARTS = ("errors", "gaps", "warnings", "alerts", "findings")
STATUSES = {
    ExitCode.OK: "The command succeeded.",
    ExitCode.FAILED: "The work failed.",
    ExitCode.USAGE: "The command line could not be parsed.",
    ExitCode.INVALID: "A value or the configuration is invalid, or names something that does not exist.",
    ExitCode.DEPENDENCY: "A program, a server, the Kubernetes API or a permission is missing.",
    ExitCode.PARTIAL: "Only part of the work was done. For example, a backup is saved but has shrunk.",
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

The message of an error gives the details of your case. The remedy follows after `next:` or `hint:`.

In [JSON](json.md), an error also has a `category`, and `retryable` says whether the same command may succeed
later. An error without a specific code has one of these general codes:
"""


def codes() -> Iterator[str]:
    """Render the page. Exit if a code has no row, or if a row has no code."""
    sections = [
        (part, section)
        for part in PARTS
        for section in tomllib.loads((ROOT / f"docs/codes/{part}.toml").read_text("utf-8"))["section"]
    ]
    documented = [name for _, section in sections for name in section.get("codes", ())]
    usages = find_codes(documented)
    require_one_row_each(usages.keys(), documented)

    yield "# Error codes and exit statuses"
    yield INTRODUCTION
    yield from _status_table()
    yield ERRORS
    yield from _category_table()
    for part, section in sections:
        yield section["heading"] + "\n"
        if "text" in section:
            yield section["text"]
        entries = sorted(section.get("codes", {}).items())
        if entries and part == "errors":
            rows = [_error_row(name, usages[name], *texts) for name, texts in entries]
            yield from table(("code", "status", "cause", "remedy"), rows)
        elif entries:
            yield from table(("code", "cause", "remedy"), [(code(name), *texts) for name, texts in entries])


def require_one_row_each(in_source: AbstractSet[str], documented: Sequence[str]) -> None:
    """Exit with a list of the codes that have no row or several rows, and of the rows without a code."""
    problems = [f"{name} has no row" for name in in_source - set(documented)]
    problems += [f"{name} is not in the source" for name in set(documented) - in_source]
    problems += [f"{name} has several rows" for name in set(documented) if documented.count(name) > 1]
    if problems:
        raise SystemExit("\n".join(f"docs/codes: {problem}" for problem in sorted(problems)))


def _error_row(name: str, usage: Usage, cause: str, remedy: str, status: str = "") -> tuple[str, ...]:
    status = status or ", ".join(map(str, sorted(usage.statuses)))
    if not status:
        raise SystemExit(f"docs/codes: {name} needs its exit status as a third value")
    if usage.is_warning:
        status += " or warning"
    return code(name), status, cause, remedy


def _status_table() -> Iterator[str]:
    rows = {status.value: (status.name, STATUSES[status]) for status in ExitCode}
    rows[RETRY_STATUS] = ("", RETRY)
    return table(("status", "name", "meaning"), [(str(number), *rows[number]) for number in sorted(rows)])


def _category_table() -> Iterator[str]:
    classes = [value for value in (BadUsage, *vars(errors).values()) if isinstance(value, type)]
    by_code = {kind.code: kind("") for kind in classes if issubclass(kind, errors.HastewardError)}
    rows = [
        (str(error.exit_code), code(error.code), report.category(error), "yes" if error.retryable else "no")
        for error in sorted(by_code.values(), key=lambda error: error.exit_code)
    ]
    return table(("status", "general code", "category", "retryable"), rows)
