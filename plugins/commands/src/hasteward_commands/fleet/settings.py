"""Find the fleet in the settings and the configuration file."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta

from hasteward.app.output.results import ClusterData
from hasteward.cli.cluster_tables import cluster_inputs, cluster_tables
from hasteward.cli.inputs import Inputs
from hasteward.config.resolve import Origin, Settings
from hasteward.config.tables import Table, tables
from hasteward.domain.backups.retention_policy import SPAN
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.snapshots.pins import DEFAULT_DAYS
from hasteward.domain.text import without_passwords
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.fleet.request import Fleet
from hasteward_commands.fleet.rules import WEEKLY
from hasteward_commands.repositories.command import configured_repositories
from hasteward_monitoring.listings import repository_name
from hasteward_monitoring.scheduling.schedule import UTC_ZONE, Schedule

#: restic retries an unreachable server until the stall timeout, which is short because a user is waiting
_STALL_SECONDS = 20.0


def fleet_of(inputs: Inputs, only: str = "") -> Fleet:
    """Return the fleet for ``--fleet``: all configured repositories, or the one that a flag names.

    Only flags filter the clusters. An engine or a namespace that is configured for other commands must not
    hide a part of the fleet. `only` is the value of ``--cluster``.
    """
    settings = inputs.settings
    is_one_repository = _names_one_repository(settings)
    requests = [("", inputs.repository())] if is_one_repository else configured_repositories(inputs)
    fleet = repositories_of(inputs, requests)
    if not fleet.repositories:
        raise InvalidInput(
            "no repository is configured",
            hint="give --backups-path, or write [repositories.NAME] into the configuration file",
            code="setting.missing",
        )
    tables_by_name = cluster_tables(settings.file, inputs.execution)
    clusters = {name: _cluster_of_table(table, inputs) for name, table in tables_by_name.items()}
    expected = (cluster for name, cluster in clusters.items() if _should_have_backups(tables_by_name[name]))
    return replace(
        fleet.narrowed(only, clusters.get(only)),
        tables={cluster: name for name, cluster in reversed(clusters.items())},
        expected=() if is_one_repository else tuple(dict.fromkeys(expected)),
        copied_every=max(_copy_intervals(inputs)),
    )


def repositories_of(
    inputs: Inputs, requests: Iterable[tuple[str, RepositoryRequest | HastewardError]]
) -> Fleet:
    """Return a fleet of these repositories, without the clusters and jobs of the configuration file.

    Each request comes with the NAME of its ``[repositories.NAME]`` table, or with "". It is an error if the
    repository's settings are invalid.
    """
    settings = inputs.settings
    max_age = settings.text("max_age")
    if not re.fullmatch(SPAN, max_age):
        text = f"{settings.resolved('max_age').place}: {max_age!r} is not a duration"
        raise InvalidInput(text, hint="use days and hours, as in 1d2h", code="setting.invalid")
    typed_engine = "".join(inputs.typed("engine"))
    typed_namespace = "".join(inputs.typed("namespace"))
    return Fleet(
        _by_name(inputs, list(requests)),
        engine=typed_engine.lower(),
        namespace=inputs.listed_namespace() if typed_namespace else "",
        max_age=max_age,
        pin_days=_pin_days(inputs),
    )


def _pin_days(inputs: Inputs) -> int:
    """Return for how many days the prune jobs of the configuration file keep a backup after a loss."""
    file = inputs.settings.file
    default = file.values.get("keep_after_loss", DEFAULT_DAYS)
    jobs = []
    with suppress(InvalidInput):  # The status reports an invalid file by itself.
        jobs = [job for job in tables(file, "jobs").values() if job.text("command", job.name) == "prune"]
    periods = [job.values.get("keep_after_loss", default) for job in jobs] or [default]
    return max((days for days in periods if isinstance(days, int)), default=DEFAULT_DAYS)


def chosen_repositories(inputs: Inputs) -> dict[str, RepositoryRequest | HastewardError]:
    """Return the repository that ``--backups-path`` names, or else all configured repositories, by name."""
    if _names_one_repository(inputs.settings) or inputs.settings.resolved("backups_path").by_flag:
        return _by_name(inputs, [("", inputs.repository())])
    return _by_name(inputs, list(configured_repositories(inputs)))


def stall_seconds(inputs: Inputs) -> float:
    """Return how long to wait for a repository: briefly, unless the flag ``--stall-timeout`` is given."""
    return inputs.settings.seconds("stall_timeout") if inputs.typed("stall_timeout") else _STALL_SECONDS


def _copy_intervals(inputs: Inputs) -> Iterator[timedelta]:
    """Yield a week, and the interval of each copy job in the configuration file.

    The longest of them is allowed between copies, so that a monthly copy is not called late after a week.
    """
    yield WEEKLY
    file, now = inputs.settings.file, inputs.execution.clock.now()
    for job in tables(file, "jobs").values():
        if job.text("command", job.name) == "copy":
            with suppress(InvalidInput):
                text = str(job.values.get("schedule", file.values.get("default_schedule")))
                schedule = Schedule.parse(text, UTC_ZONE, job.name)
                yield schedule.next(now) - schedule.latest(now)


def _names_one_repository(settings: Settings) -> bool:
    """Return whether the user has picked one repository with ``--backups-path``, instead of all.

    The name of a ``[repositories.NAME]`` table has the origin TABLE wherever it was given. So it counts only
    if it differs from the default in the file and the environment.
    """
    resolved = settings.resolved("backups_path")
    defaults = {settings.file.values.get("backups_path"), *map(os.environ.get, resolved.setting.env)}
    return resolved.origin is Origin.FLAG or (
        resolved.origin is Origin.TABLE and resolved.table not in defaults
    )


def _by_name(
    inputs: Inputs, requests: list[tuple[str, RepositoryRequest | HastewardError]]
) -> dict[str, RepositoryRequest | HastewardError]:
    """Return the repositories by display name, with each location only once.

    Several tables may name the same location with different credentials, for example to prune it.
    """
    by_name: dict[str, RepositoryRequest | HastewardError] = {}
    seen_locations = set()
    tables_first = sorted(requests, key=lambda pair: not pair[0])
    for table, request in tables_first:
        if isinstance(request, HastewardError):
            name = table or without_passwords(inputs.settings.text("backups_path"))
            by_name[name] = request
        elif request.location not in seen_locations:
            seen_locations.add(request.location)
            by_name[repository_name(request)] = replace(request, stall_seconds=stall_seconds(inputs))
    return by_name


def _cluster_of_table(table: Table, inputs: Inputs) -> ClusterData:
    """Return the cluster that a table of the configuration file describes. Raise if it is incomplete."""
    table_inputs = cluster_inputs(table, inputs.execution)
    engine = table_inputs.settings.text("engine")
    namespace = table_inputs.namespace
    if not engine:
        raise table.lacks("engine")
    if not namespace:
        raise table.lacks("namespace")
    return ClusterData(engine, namespace, table_inputs.settings.text("cluster"))


def _should_have_backups(cluster: Table) -> bool:
    """Return whether a configured cluster should have backups in a repository.

    If the file has no backup jobs, every cluster should. Otherwise a backup job must cover it. Jobs with the
    method ``native`` do not count, because they write nothing to a repository.
    """
    file = cluster.file
    jobs = [job for job in tables(file, "jobs").values() if job.text("command", job.name) == "backup"]
    jobs = [job for job in jobs if job.values.get("method") != "logs"]  # these make no backups
    if not jobs:
        return True
    for job in jobs:
        # a job without `clusters` covers every cluster
        selected = job.values.get("clusters", cluster.name)
        names = selected if isinstance(selected, list) else [selected]
        is_covered = cluster.name in names or cluster.policy in names
        if is_covered and job.values.get("method", file.values.get("method")) != "native":
            return True
    return False
