"""Notify URLs: a ping when a backup begins and ends, and the run report when a run has ended."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from hasteward.domain.errors import ExitCode
from hasteward.domain.run import RunInfo, RunOutcome
from hasteward.hookspecs import ObserverHooks, hookimpl
from hasteward_monitoring.ping import ping, post
from hasteward_monitoring.scheduling.attention import FULL
from hasteward_notices.memory import notification_state

#: jobs are included, because they make backups
_PINGED = frozenset({"backup", "run"})


@dataclass(frozen=True, slots=True)
class Ping(ObserverHooks):
    """Pings a monitor such as healthchecks.io for backups and jobs: ``URL/start``, then ``URL`` or
    ``URL/fail``.
    """

    whole_runs_only = True
    url: str = field(repr=False)
    seconds: float

    @property
    def patience(self) -> float:
        """The seconds to wait for this observer: enough for both pings, and for reporting their timeouts."""
        return 2 * self.seconds + 5

    @hookimpl
    def run_started(self, run: RunInfo) -> None:
        """Send the ping for the start."""
        self._ping(run, "/start")

    @hookimpl
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        """Ping ``URL/fail`` if the run has failed or any alarm is open, otherwise ``URL``.

        A monitor shows only the last ping, so the success of one job must not hide the alarm of another. Open
        alarms are therefore stored between runs. A nearly full repository (`FULL`) does not count, because
        the data is still protected.
        """
        if run.dry_run:
            return
        with notification_state(self.url, run.started) as memory:
            news = memory.news.after(outcome.parts).sent(run.started)
            memory.news = news
        alarms = [*outcome.parts, *news.alarms((), outcome.standing, run.started)]
        unprotected = any(part.is_alarm and part.error != FULL for part in alarms)
        self._ping(run, "/fail" if unprotected or outcome.status != ExitCode.OK else "")

    def _ping(self, run: RunInfo, suffix: str) -> None:
        """Request the URL with `suffix` appended, but only for a real ``backup`` or ``run``."""
        if run.verb in _PINGED and not run.dry_run:
            ping(self.url, suffix, self.seconds)


@dataclass(frozen=True, slots=True)
class Notice(ObserverHooks):
    """Sends the run report as JSON, if the run has failed or found an alarm, or `always`."""

    whole_runs_only = True
    url: str = field(repr=False)
    verbs: Collection[str]
    always: bool
    seconds: float

    @property
    def patience(self) -> float:
        """The seconds to wait for this observer: enough for the notice, and for reporting its timeout."""
        return self.seconds + 5

    @hookimpl
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        """Post the run report if the run has failed or raised an alarm, or if `always` is set."""
        # Alarms from the host's status do not count, because the report does not contain them.
        has_alarm = any(part.is_alarm and not part.is_from_status for part in outcome.parts)
        wanted = self.always or outcome.status != ExitCode.OK or has_alarm
        if wanted and run.verb in self.verbs and not run.dry_run:
            post(self.url, outcome.report.encode(), self.seconds)
