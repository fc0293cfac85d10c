"""Tell people of a run on this machine, if something has changed or is still wrong after a week."""

from __future__ import annotations

import platform
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.app.news import NO_URL, SENT_IN_PART, scheme, send
from hasteward.builtin.notices.memory import receipt_for, remembered
from hasteward.domain.errors import ExitCode, InvalidInput, RunFailed
from hasteward.domain.run import RunInfo, RunOutcome, RunPart
from hasteward.hookspecs import ObserverSpec, hookimpl
from hasteward.plugins import Plugins, built_in

#: for importing apprise on a busy machine
_START_SECONDS = 60


def origin() -> str:
    """Who sends a message, for its title."""
    return f"hasteward on {platform.node()}"


@dataclass(frozen=True, slots=True)
class Messages(ObserverSpec):
    """Sends at most one message for a run to each URL. What was not delivered goes with the next run."""

    whole_runs_only = True
    urls: Sequence[str] = field(repr=False)
    verbs: Collection[str]
    always: bool
    seconds: float
    plugins: Plugins = field(default_factory=built_in, repr=False)

    @property
    def patience(self) -> float:
        """Enough for all URLs."""
        return len(self.urls) * self.seconds + _START_SECONDS

    @hookimpl
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        """Send the message."""
        whole, within = outcome.parts[:1], outcome.parts[1:]
        if run.dry_run:
            return
        if run.verb not in self.verbs:
            # else we would go on reminding of a gap that is accepted
            if accepted := [part for part in within if part.kind == "accepted"]:
                self.tell(accepted, (), run.started)
            return
        if outcome.status == ExitCode.INTERRUPTED:  # it is neither "done" nor "well again"
            whole = tuple(part for part in whole if part.error)
        # the run as a whole says nothing if it has jobs
        of_jobs = tuple(part for part in within if not part.is_from_status)
        done = of_jobs if of_jobs and run.verb == "run" else whole
        self.tell((*whole, *within), outcome.standing, run.started, done if self.always else (), run.id)

    def tell(
        self,
        parts: Sequence[RunPart],
        standing: Collection[str],
        now: datetime,
        anyway: Sequence[RunPart] = (),
        run_id: str = "",
    ) -> None:
        """Send what is news, and how the parts of `anyway` have ended. Raises RunFailed."""
        problems = [] if all(map(scheme, self.urls)) else [NO_URL]
        closing = [f"Run: {run_id}"] if run_id else []
        for url in filter(scheme, self.urls):
            with remembered(url, now) as memory:
                news = memory.news.after(parts)
                alarms = news.alarms(parts, standing, now)
                memory.news = news = news.reminding(alarms, now)
                if not (news.untold or anyway):
                    continue
                message, receipt = news.message(origin(), [*alarms, *anyway], closing), receipt_for(news, now)
                try:
                    if anyway or receipt not in memory.receipts:
                        send(self.plugins, url, message, self.seconds)
                except (RunFailed, InvalidInput) as error:
                    problems.append(error.message)
                    if error.code != SENT_IN_PART:
                        continue
                memory.news, memory.receipt = news.sent(now), receipt
        if problems:
            raise RunFailed("; ".join(problems))
