"""Tell people of a run on this machine, if something has changed."""

from __future__ import annotations

import contextlib
import platform
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from hasteward.app.news import News, send
from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError, ExitCode, RunFailed
from hasteward.domain.run import RunInfo, RunOutcome, RunPart
from hasteward.hookspecs import ObserverSpec, hookimpl
from hasteward.plugins import Plugins, built_in

#: for importing apprise on a busy machine
_START_SECONDS = 60


def origin() -> str:
    """How the title of a message begins."""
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
        problems = []
        for url in self.urls if run.verb in self.verbs and not run.dry_run else ():
            try:
                self._tell(url, run, outcome)
            except RunFailed as error:
                problems.append(error.message)
        if problems:
            raise RunFailed("; ".join(problems))

    def _tell(self, url: str, run: RunInfo, outcome: RunOutcome) -> None:
        file, whole, jobs = StateFile("messages", url), outcome.parts[:1], outcome.parts[1:]
        if outcome.status == ExitCode.INTERRUPTED:  # it is neither "done" nor "well again"
            whole = tuple(part for part in whole if part.error)
        with contextlib.ExitStack() as stack:
            # without a memory, every failure is news
            with contextlib.suppress(DependencyError):
                stack.enter_context(file.locked())
            news = _news(file).after((*whole, *jobs))
            try:
                if news.untold or (self.always and (jobs or whole)):
                    # the run as a whole says nothing if it has jobs
                    log = [f"The whole log: hasteward get runs {run.id}"]
                    send(self.plugins, url, news.message(origin(), jobs or whole, log), self.seconds)
                    news = news.sent()
            finally:
                with contextlib.suppress(DependencyError):
                    file.write(news)


def _news(file: StateFile) -> News:
    found = file.read()
    try:
        untold = (RunPart(**one | {"text": tuple(one["text"])}) for one in found["untold"])
        return News(dict(found["told"]), tuple(untold))
    except (KeyError, TypeError, ValueError):
        return News()
