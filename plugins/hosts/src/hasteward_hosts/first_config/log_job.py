"""Decide for which clusters a first configuration file saves the logs."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from hasteward.app.output.document import Result
from hasteward.domain.check import CheckStatus
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.suggestion import Hint
from hasteward.ports.host import HostRef
from hasteward.ports.optional import provides
from hasteward.ports.request import ClusterRequest
from hasteward_commands.doctor.saved_logs import (
    check_settings,
    has_logs,
    other_archive,
    read_logs,
    time_to_keep,
)
from hasteward_pitr.log_setup import LogAdvice, LogTuning, SettingChange

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.cli.render.console import Console
    from hasteward.ports.discovery import NamedCluster
    from hasteward.ports.logs import LogSource


@dataclass(frozen=True, slots=True)
class LogOffer(Result):
    """A cluster whose kind of data has logs. They are saved unless there is a `problem`.

    `options` are the engine's options that are turned on for that, each with what it costs. `notes` are
    further settings that the user should change. The log job covers the cluster `byDefault`, or else only if
    it names it. With a `problem`, `archive` is where the server's own tools archive its log, if they do.
    """

    name: str
    problem: str = ""
    hint: str = ""
    options: tuple[tuple[str, str], ...] = ()
    notes: tuple[str, ...] = ()
    by_default: bool = True
    archive: str = ""


def offer_for(
    run: Execution, request: ClusterRequest, *, has_table: bool = True, console: Console | None = None
) -> LogOffer | None:
    """Return whether the cluster's logs can be saved; None if its data has none.

    Options can only be turned on for a cluster that `has_table` in the file. A setting of the server is
    changed only if the user agrees on the `console`.
    """
    name = request.cluster.name
    defaults = {option.name: option.default for option in run.engine(request).options}
    request = replace(request, options={**defaults, **request.options})
    if not has_logs(run, request):
        return None
    try:
        source = read_logs(run, request)
        wanted = source.wanted_options() if has_table and provides(source, LogAdvice) else {}
        if wanted:
            source = read_logs(
                run, replace(request, options={**request.options, **dict.fromkeys(wanted, True)})
            )
        checks = check_settings(source)
        problem = next((check for check in checks if check.verdict is CheckStatus.PROBLEM), None)
        change = _agreed_change(run, source, name, console) if console and not problem else None
        if change:
            checks = check_settings(source)
    except HastewardError as error:
        return LogOffer(name, error.message, error.hint, archive=other_archive(run, request))
    if problem:
        return LogOffer(name, problem.what, problem.remedy, archive=other_archive(run, request))
    notes: list[str] = [Hint(check.what, "; ", check.remedy) for check in checks if check.remedy]
    if change and change.afterwards:
        notes.append(change.afterwards)
    by_default = run.engine(request).logs_by_default(request.options)
    return LogOffer(name, options=tuple(wanted.items()), notes=tuple(notes), by_default=by_default)


def _agreed_change(run: Execution, source: LogSource, name: str, console: Console) -> SettingChange | None:
    """Ask whether to make the server keep its log for longer. Return the change if it was made."""
    if run.dry_run or not provides(source, LogTuning):
        return None
    change = source.setting_change(time_to_keep())
    if change is None or not agrees(console, f"{name}: {change.question}"):
        return None
    try:
        change.apply()
    except HastewardError as error:
        # The logs can be saved all the same, and the result has the command.
        run.warn("config.setting_unchanged", f"the setting of {name} was not changed: {error.message}")
        return None
    return change


def agrees(console: Console, question: str) -> bool:
    """Ask a question to which only "yes" agrees."""
    answer = console.ask(console.clean(f'{question} Type "yes", or Enter for no: '))
    return answer.lower() in {"y", "yes"}


def offer_for_container(
    run: Execution, table: NamedCluster, console: Console | None = None
) -> LogOffer | None:
    """Return whether the logs of a labelled container can be saved; None if its data has none."""
    values = table.values
    engine = run.plugins.engine(str(values["engine"]))
    options: dict[str, Any] = {}
    for option in engine.options:
        if value := values.get(option.name):
            options[option.name] = tuple(value) if isinstance(value, list) else value
    cluster = ClusterRef(engine.info.name, str(values["namespace"]), table.name)
    request = ClusterRequest(cluster, via=HostRef(tuple(shlex.split(str(values["via"])))), options=options)
    try:
        return offer_for(run, request, has_table=False, console=console)
    except HastewardError:
        return None  # its labels are invalid, which its backup reports


def with_options(request: ClusterRequest, offers: Sequence[LogOffer]) -> ClusterRequest:
    """Return the request with the options that the offer for its cluster turns on."""
    options = dict(request.options)
    for offer in offers:
        if offer.name == request.cluster.name:
            options |= {name: True for name, _cost in offer.options}
    return replace(request, options=options)
