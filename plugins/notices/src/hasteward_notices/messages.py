"""Notify people of a run on this machine, if something has changed or is still wrong after a week."""

from __future__ import annotations

import platform
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.domain.errors import ExitCode, RunFailed
from hasteward.domain.run import RunInfo, RunOutcome, RunPart
from hasteward.hookspecs import ObserverHooks, hookimpl
from hasteward.plugins import Plugins, built_in
from hasteward_monitoring.notifications import NO_URL, deliver, scheme
from hasteward_notices.memory import notification_state, receipt_for

#: for importing apprise on a busy machine
_START_SECONDS = 60


def origin() -> str:
    """Return the sender's name for the title of a message."""
    return f"hasteward on {platform.node()}"


@dataclass(frozen=True, slots=True)
class Messages(ObserverHooks):
    """Sends at most one message for a run to each URL. What was not delivered goes with the next run."""

    whole_runs_only = True
    urls: Sequence[str] = field(repr=False)
    verbs: Collection[str]
    always: bool
    seconds: float
    plugins: Plugins = field(default_factory=built_in, repr=False)

    @property
    def patience(self) -> float:
        """The seconds to wait for this observer: enough for every URL to time out."""
        return len(self.urls) * self.seconds + _START_SECONDS

    @hookimpl
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        """Notify of what this run has changed; with `always`, also of how it has ended."""
        if run.dry_run:
            return
        # The first part is the run itself. The others are its jobs and findings.
        whole_run = tuple(part for part in outcome.parts[:1] if part.kind != "mistake")
        inner_parts = outcome.parts[1:]
        if run.verb not in self.verbs:
            # Accepted gaps count for every command. Otherwise the reminders of them would go on.
            accepted = [part for part in inner_parts if part.kind == "accepted"]
            if accepted:
                self.tell(accepted, (), run.started)
            return
        if outcome.status == ExitCode.INTERRUPTED:  # such a run is neither "done" nor "OK again"
            whole_run = tuple(part for part in whole_run if part.error)
        # A run of jobs reports the result of each job instead of its own.
        job_parts = tuple(part for part in inner_parts if not part.is_from_status)
        results = job_parts if job_parts and run.verb == "run" else whole_run
        anyway = results if self.always else ()
        self.tell((*whole_run, *inner_parts), outcome.standing, run.started, anyway, run.id)

    def tell(
        self,
        parts: Sequence[RunPart],
        standing: Collection[str],
        now: datetime,
        anyway: Sequence[RunPart] = (),
        run_id: str = "",
    ) -> None:
        """Send each URL one message with the changes in `parts` and the reminders that are due.

        The parts in `anyway` are reported even if they have not changed. `standing` names the jobs whose
        earlier alarms still count. Raises RunFailed after all URLs were tried. An undelivered message is
        retried by the next run, unless some of its recipients got it.
        """
        problems = [] if all(map(scheme, self.urls)) else [NO_URL]
        footer = [f"Run: {run_id}"] if run_id else []
        for url in filter(scheme, self.urls):
            with notification_state(url, now) as memory:
                news = memory.news.after(parts)
                alarms = news.alarms(parts, standing, now)
                news = news.reminding(alarms, now)
                memory.news = news
                if not (news.untold or anyway):
                    continue
                message = news.message(origin(), [*alarms, *anyway], footer)
                # A receipt shows that an earlier run sent this message, but could not save its state.
                receipt = receipt_for(news, now)
                if anyway or receipt not in memory.receipts:
                    delivery = deliver(self.plugins, url, message, self.seconds)
                    if delivery.failure:
                        problems.append(delivery.failure)
                    if not delivery.is_settled:
                        continue
                memory.news = news.sent(now)
                memory.receipt = receipt
        if problems:
            raise RunFailed("; ".join(problems))
