"""``config init --save-logs``: make an existing configuration file save the logs of one cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.cli.cluster_tables import cluster_inputs
from hasteward.cli.inputs import Inputs
from hasteward.config.resolve import Settings
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.units import some_of
from hasteward_hosts.first_config import notifications
from hasteward_hosts.first_config.file import table_name
from hasteward_hosts.first_config.log_job import LogOffer, offer_for
from hasteward_hosts.first_config.request import FirstConfigData
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
from hasteward_hosts.jobs.settings import LOGS_SCHEDULE

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.cli.render.console import Console
    from hasteward.config.file import ConfigFile


@dataclass(frozen=True, slots=True)
class SaveLogsRequest:
    """Make `file`, which is at `path`, save the logs of the cluster `name`, here and off site.

    A change of the server's settings is offered on the `console`, if there is one.
    """

    command: ClassVar[str] = "config init"
    path: Path
    file: ConfigFile = field(repr=False)
    name: str
    console: Console | None = None

    def perform(self, run: Execution) -> FirstConfigData:
        """Edit the file. The result has no `text`, because the file may hold secrets."""
        import tomlkit  # late, because ``get status`` imports this package too

        configured = Jobs(Inputs(Settings((), self.file), run))
        planned = configured.planned()
        backup = self._backup_job(planned)
        (table,) = backup.clusters
        own = [entry for entry in planned if any(other.name == table.name for other in entry.clusters)]
        log_jobs = [entry.job.name for entry in own if entry.job.saves_logs]
        if not (table.name or log_jobs):
            raise InvalidInput(
                f"{self.name} stands at the top of the file, where no job can name it",
                hint=f"move its settings into a section [clusters.{self.name}], and run this again",
                code="setting.invalid",
            )
        offer = self._offer(run, backup)
        document: Any = tomlkit.parse(self.file.text)
        jobs = document["jobs"]
        copies = [name for name in configured.copies_to(table) if name in document.get("repositories", ())]
        notes = [f"they are also saved in {name}, which needs a daily prune too" for name in copies]
        if log_jobs:
            job = log_jobs[0]
            jobs[job]["follow_copies"] = True
        else:
            # A job of its own: a list of clusters in an existing job would drop those that it covers now.
            job = table_name(f"logs-{table.name}" if "logs" in jobs else "logs", jobs)
            jobs[job] = _log_job(table.name, jobs[backup.job.name].get("repositories"))
            jobs[job].add(tomlkit.nl())
            for name in dict.fromkeys(entry.job.name for entry in own if entry.job.promise == "verify"):
                if all(key.replace("-", "_").lower() != "replay_logs" for key in jobs[name]):
                    jobs[name]["replay_logs"] = True
                    notes.append(f"[jobs.{name}] also replays the saved logs, which needs room for them")
        for option, _cost in offer.options:
            settings = document["clusters"][table.name] if table.name else document
            settings[option] = True
        if not run.dry_run:
            notifications.rewrite(
                self.path, notifications.with_line_ends(document.as_string(), self.file.text)
            )
        return FirstConfigData(
            str(self.path),
            "",
            "",
            created=False,
            password_file="",
            clusters=(),
            mail=False,
            dry_run=run.dry_run,
            logs=(replace(offer, notes=(*notes, *offer.notes)),),
            log_job=job,
        )

    def _backup_job(self, planned: Sequence[PlannedJob]) -> PlannedJob:
        """Return the first job that backs up the cluster. `doctor` knows it only by its backups' name."""
        backups = [entry for entry in planned if entry.job.promise == "backup"]
        matching = [entry for entry in backups if entry.cluster == self.name]
        matching = matching or [entry for entry in backups if entry.settings.text("cluster") == self.name]
        if len({entry.cluster for entry in matching}) != 1:
            names = list(dict.fromkeys(entry.cluster for entry in matching or backups))
            raise InvalidInput(
                f"{self.path} has no single cluster {self.name!r} with a backup job",
                hint=f"give one of: {some_of(names)}" if names else "add a line [jobs.backup]",
                code="config.unknown_name",
            )
        return matching[0]

    def _offer(self, run: Execution, backup: PlannedJob) -> LogOffer:
        """Look at the server. Raise if a job could not save its logs."""
        (table,) = backup.clusters
        if table.problem:
            raise table.problem
        request = cluster_inputs(table, run).cluster()
        offer = offer_for(run, request, has_table=not table.source, console=self.console)
        if offer is None:
            raise InvalidInput(
                f"the data of {self.name} has no logs that can be saved",
                hint="to lose less of it, run its backup job more often",
                code="method.unavailable",
            )
        if offer.problem:
            raise Refused(
                f"the logs of {self.name} cannot be saved, and the file is unchanged: {offer.problem}",
                hint=offer.hint,
                code="config.no_logs",
            )
        return offer


def _log_job(cluster: str, repositories: object) -> dict[str, Any]:
    """Return the table of a job that saves a cluster's logs. `repositories` are those of its backup job."""
    table = {"command": "backup", "method": "logs", "schedule": LOGS_SCHEDULE, "clusters": [cluster]}
    return table | ({"repositories": repositories} if repositories else {}) | {"follow_copies": True}
