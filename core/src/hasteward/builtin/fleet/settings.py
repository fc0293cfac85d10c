"""Find the fleet in the settings and the configuration file."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta

from hasteward.app.results import ClusterData
from hasteward.builtin.fleet.contents import repository_name
from hasteward.builtin.fleet.request import Fleet
from hasteward.builtin.fleet.rules import WEEKLY
from hasteward.builtin.repositories.command import configured
from hasteward.cli.clusters import cluster_inputs, cluster_tables
from hasteward.cli.inputs import Inputs
from hasteward.config.resolve import Origin, Settings
from hasteward.config.tables import Table, tables
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.retention_policy import SPAN
from hasteward.domain.saved import without_passwords
from hasteward.ports.request import RepositoryRequest
from hasteward.scheduling.schedule import UTC_ZONE, Schedule

#: restic retries a server that is away until the stall timeout, and somebody is waiting for this answer
_STALL_SECONDS = 20.0


def fleet_of(inputs: Inputs) -> Fleet:
    """All configured repositories, or the one that a flag names. Only flags select clusters: an engine or a
    namespace that is set for other commands must not hide a part of the fleet.
    """
    chosen = inputs.settings
    fleet = repositories_of(inputs, [("", inputs.repository())] if _is_named(chosen) else configured(inputs))
    if not fleet.repositories:
        raise InvalidInput(
            "no repository is configured",
            hint="give --backups-path, or write [repositories.NAME] into the configuration file",
            code="setting.missing",
        )
    named = cluster_tables(chosen.file, inputs.execution)
    clusters = {name: _cluster(table, inputs) for name, table in named.items()}
    expected = (cluster for name, cluster in clusters.items() if _is_backed_up(named[name]))
    return replace(
        fleet,
        tables={cluster: name for name, cluster in reversed(clusters.items())},
        expected=() if _is_named(chosen) else tuple(dict.fromkeys(expected)),
        copied_every=max(_copy_intervals(inputs)),
    )


def repositories_of(inputs: Inputs, found: Iterable[tuple[str, RepositoryRequest | HastewardError]]) -> Fleet:
    """These repositories, without the clusters and jobs of the file."""
    chosen = inputs.settings
    max_age = chosen.text("max_age")
    if not re.fullmatch(SPAN, max_age):
        text = f"{chosen.resolved('max_age').place}: {max_age!r} is not a duration"
        raise InvalidInput(text, hint="use days and hours, as in 1d2h", code="setting.invalid")
    return Fleet(
        _by_name(inputs, list(found)),
        engine="".join(inputs.typed("engine")).lower(),
        namespace="".join(inputs.typed("namespace")) and inputs.listed_namespace(),
        max_age=max_age,
    )


def chosen_repositories(inputs: Inputs) -> dict[str, RepositoryRequest | HastewardError]:
    """By name, the repository that ``--backups-path`` names, else all that are configured."""
    is_named = _is_named(inputs.settings) or inputs.settings.resolved("backups_path").by_flag
    return _by_name(inputs, [("", inputs.repository())] if is_named else list(configured(inputs)))


def stall_seconds(inputs: Inputs) -> float:
    """How long to wait for a repository."""
    return inputs.settings.seconds("stall_timeout") if inputs.typed("stall_timeout") else _STALL_SECONDS


def _copy_intervals(inputs: Inputs) -> Iterator[timedelta]:
    """A week, and the times between the runs of the file's copy jobs: a monthly copy is not late earlier."""
    yield WEEKLY
    file, now = inputs.settings.file, inputs.execution.clock.now()
    for job in tables(file, "jobs").values():
        if job.text("command", job.name) == "copy":
            with suppress(InvalidInput):
                text = str(job.values.get("schedule", file.values.get("default_schedule")))
                schedule = Schedule.parse(text, UTC_ZONE, job.name)
                yield schedule.next(now) - schedule.latest(now)


def _is_named(chosen: Settings) -> bool:
    """Whether ``--backups-path`` has named a location, or another table than the default one."""
    place = chosen.resolved("backups_path")
    defaults = {chosen.file.values.get("backups_path"), *map(os.environ.get, place.setting.env)}
    return place.origin is Origin.FLAG or (place.origin is Origin.TABLE and place.table not in defaults)


def _by_name(
    inputs: Inputs, found: list[tuple[str, RepositoryRequest | HastewardError]]
) -> dict[str, RepositoryRequest | HastewardError]:
    """Each location once: tables may name the same one with other credentials, for example to prune it."""
    named: dict[str, RepositoryRequest | HastewardError] = {}
    seen = set()
    for table, request in sorted(found, key=lambda one: not one[0]):
        if isinstance(request, HastewardError):
            named[table or without_passwords(inputs.settings.text("backups_path"))] = request
        elif request.location not in seen:
            seen.add(request.location)
            named[repository_name(request)] = replace(request, stall_seconds=stall_seconds(inputs))
    return named


def _cluster(table: Table, inputs: Inputs) -> ClusterData:
    own = cluster_inputs(table, inputs.execution)
    engine, namespace = own.settings.text("engine"), own.namespace
    if not (engine and namespace):
        raise table.lacks("namespace" if engine else "engine")
    return ClusterData(engine, namespace, own.settings.text("cluster"))


def _is_backed_up(cluster: Table) -> bool:
    """Whether a table should have backups: all do, unless the file has backup jobs that say otherwise."""
    file = cluster.file
    jobs = [one for one in tables(file, "jobs").values() if one.text("command", one.name) == "backup"]
    for job in jobs:
        names = job.values.get("clusters", cluster.name)
        covered = any(
            one in (cluster.name, cluster.policy) for one in (names if isinstance(names, list) else [names])
        )
        if covered and job.values.get("method", file.values.get("method")) != "native":
            return True
    return not jobs
