"""Turn the answer of ``get status`` into parts of a message.

A reason that a run can find too gets the key that the run gives it, so that people hear of it once.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from hasteward.cli.suggestions import complete_command
from hasteward.config.resolve import Settings
from hasteward.domain.run import RunPart
from hasteward.domain.text import without_passwords
from hasteward_commands.status.reasons import ReasonData
from hasteward_commands.status.results import StatusData
from hasteward_hosts.jobs.config.tables import PlannedJob
from hasteward_hosts.jobs.state.history import JobHistory
from hasteward_monitoring.findings import damage_key, gap_key
from hasteward_monitoring.notifications import notice_part, reason_part, with_completed_commands
from hasteward_monitoring.scheduling.attention import DAMAGED, FULL, Reason
from hasteward_monitoring.scheduling.evidence import Uncovered

UNREAD = "repository.unread"


class StatusParts:
    """The parts for one `status`. `settings` are those of the run, and `jobs` those of its file."""

    def __init__(self, status: StatusData, settings: Settings, jobs: Sequence[PlannedJob]) -> None:
        self._status = status
        self._settings = settings
        self._jobs = jobs
        #: each cluster's name in the configuration file, which messages use; "" if it has none
        self._tables = {row.cluster: row.table for row in status.clusters}

    def alarm(self, reason: ReasonData) -> RunPart:
        """Convert a reason of ``get status`` to a part of a notification.

        It gets the key that a run would give the same problem, so that the problem is notified only once.
        """
        assessment = Reason(
            reason.about,
            reason.repository,
            self._status.time,
            reason.code,
            reason.message,
            summary=reason.summary,
            next=reason.next,
            hint=reason.hint,
            last_good=reason.last_good,
        )
        assessment = with_completed_commands(assessment, partial(complete_command, self._settings))
        part = reason_part(self._subject(reason), assessment)
        if reason.code == FULL:
            return part  # for a nearly full repository, runs use this default key too
        return replace(part, key=self._key_in_runs(reason) or self._own_key(reason))

    def notices(self) -> Iterator[RunPart]:
        """Yield a notice for each cluster of the file that neither a job nor another machine backs up."""
        with_job = {planned.cluster for planned in self._jobs if planned.job.promise == "backup"}
        # from a cluster's full name to its name in the configuration file
        tables = {
            f"{cluster.engine}/{cluster.namespace}/{cluster.name}": table
            for cluster, table in self._tables.items()
        }
        for uncovered in self._status.uncovered:
            table = tables.get(uncovered.name)
            if table and table not in with_job:
                yield uncovered_part(self._settings, Uncovered(table, uncovered.message, uncovered.next))

    def _subject(self, reason: ReasonData) -> str:
        """Return the name of the cluster or repository that a reason is reported for.

        A damaged or unreadable repository is reported once, not for each cluster in it.
        """
        if reason.cluster is None or reason.code in {DAMAGED, UNREAD}:
            return reason.repository
        return self._tables.get(reason.cluster) or reason.cluster.name

    def _key_in_runs(self, reason: ReasonData) -> str | None:
        """Return the notification key that a job would give this problem; None if no job reports it.

        Jobs report data missing from a backup (a gap), a damaged repository, and their own failure. With the
        same key, people are not notified a second time when the status check finds the problem too.
        """
        if reason.gap:
            return gap_key(reason.gap)
        for planned in self._jobs:
            if planned.repository != reason.repository:
                continue
            if reason.code == DAMAGED:
                return damage_key(without_passwords(planned.settings.text("backups_path")))
            if self._is_failure_of(planned, reason):
                return planned.key
        return None

    def _is_failure_of(self, planned: PlannedJob, reason: ReasonData) -> bool:
        """Whether the reason describes the last recorded failure of this job."""
        if planned.job.promise != reason.about:
            return False
        if planned.job.verb.about_cluster and planned.cluster != self._subject(reason):
            return False
        last = JobHistory(planned.key).last()
        return last is not None and last.error == reason.code

    def _own_key(self, reason: ReasonData) -> str:
        """Return a stable notification key for a reason that only the status check reports.

        The cause is left out, because its wording may differ each time. A checksum keeps secrets out.
        """
        file = self._settings.file.path
        identity = (file and file.resolve(), self._subject(reason), reason.repository, reason.summary)
        return f"{reason.code} {zlib.crc32(ascii(identity).encode())}"


def uncovered_part(settings: Settings, uncovered: Uncovered) -> RunPart:
    """Return the notice for data that no backup covers. Its key ignores the wording, so it is sent once."""
    command = complete_command(settings, uncovered.next)
    part = notice_part(uncovered.name, "backup.uncovered", "no backup covers it", uncovered.text, command)
    return replace(part, key=f"uncovered {uncovered.name}")
