"""Decide for which clusters a first configuration file saves the logs."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from hasteward.app.output.document import Result
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.ports.host import HostRef
from hasteward.ports.optional import provides
from hasteward.ports.request import ClusterRequest
from hasteward_commands.doctor.saved_logs import check_settings, has_logs, read_logs
from hasteward_pitr.log_setup import LogAdvice

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.discovery import NamedCluster


@dataclass(frozen=True, slots=True)
class LogOffer(Result):
    """A cluster whose kind of data has logs. They are saved unless there is a `problem`.

    `options` are the engine's options that are turned on for that, each with what it costs. `notes` are
    further settings that the user should change.
    """

    name: str
    problem: str = ""
    hint: str = ""
    options: tuple[tuple[str, str], ...] = ()
    notes: tuple[str, ...] = ()


def offer_for(run: Execution, request: ClusterRequest, *, has_table: bool = True) -> LogOffer | None:
    """Return whether the cluster's logs can be saved; None if its data has none.

    Options can only be turned on for a cluster that `has_table` in the file.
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
    except HastewardError as error:
        return LogOffer(name, error.message, error.hint)
    notes = tuple(f"{check.what}; {check.remedy}" for check in checks if check.remedy)
    return LogOffer(name, options=tuple(wanted.items()), notes=notes)


def offer_for_container(run: Execution, table: NamedCluster) -> LogOffer | None:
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
        return offer_for(run, request, has_table=False)
    except HastewardError:
        return None  # its labels are invalid, which its backup reports


def with_options(request: ClusterRequest, offers: Sequence[LogOffer]) -> ClusterRequest:
    """Return the request with the options that the offer for its cluster turns on."""
    options = dict(request.options)
    for offer in offers:
        if offer.name == request.cluster.name:
            options |= {name: True for name, _cost in offer.options}
    return replace(request, options=options)
