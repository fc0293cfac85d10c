"""Messages and pings about the clusters of policies.

Their URLs are files in a folder, where the pod mounts a Secret: ``notify`` and ``ping`` for all policies,
``POLICY.notify`` and ``POLICY.ping`` for one. So the operator needs no right to read Secrets, the right to
edit a policy is not the right to make it call a URL, and the deletion of a policy can still be told.
"""

from __future__ import annotations

import threading
from collections import defaultdict, deque
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from hasteward.adapters.ping import checked_url, ping, ping_url
from hasteward.app.news import SENT_IN_PART, News, checked_urls, require_sender, send
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.run import RunPart
from hasteward.domain.saved import NotText, text_of
from hasteward.plugins import Plugins, built_in
from hasteward.ports.context import Clock
from hasteward.scheduling.tasks import Subject, Task, TaskKind

#: what changes within this time goes into one message
_GATHER_SECONDS = 60.0
_PING_SECONDS = 2.0
_ANSWER_SECONDS = 10.0
#: more pings than this wait only if their server does not answer
_MAX_PINGS = 10_000


class Messenger:
    """Sends in threads of its own, so that no task waits for a mail server. `warn` is told what fails."""

    def __init__(
        self, folder: Path, clock: Clock, warn: Callable[[str], None], plugins: Plugins | None = None
    ) -> None:
        self._folder, self._warn, self._plugins = folder, warn, plugins or built_in()
        for file in folder.glob("*notify"):
            require_sender(self._plugins, str(file))
        self._clock, self._lock = clock, threading.Lock()
        #: the failing parts of each aspect of a subject, and the policies that they concern
        self._failing: dict[tuple[Subject, str], tuple[Sequence[RunPart], Collection[str]]] = {}
        #: since the last delivery: notices and the parts that are over, and the keys of those that have gone
        self._once: list[tuple[Sequence[RunPart], Collection[str]]] = []
        self._gone: set[str] = set()
        self._news: dict[str, News] = {}
        self._pings: deque[tuple[Task, str, str]] = deque(maxlen=_MAX_PINGS)
        self._stops = clock.every(_GATHER_SECONDS, self._deliver), clock.every(_PING_SECONDS, self._ping)

    def close(self) -> None:
        """Stop sending."""
        self._pings.clear()
        for stop in self._stops:
            stop()

    def update(
        self,
        subject: Subject,
        aspect: str,
        failing: Sequence[RunPart],
        policies: Collection[str],
        accepted: Collection[str] = (),
    ) -> None:
        """Set what is wrong with an aspect of a subject. Without `policies`, it is no longer looked after:
        what ends then is not well again, and what is still wrong concerns the same policies as before.
        `accepted` are the ids of its accepted gaps.
        """
        keys = {part.key for part in failing}
        with self._lock:
            before, concerned = self._failing.pop((subject, aspect), ((), ()))
            over = [
                replace(part, error="", kind="accepted" if part.key.endswith(tuple(accepted)) else "")
                for part in before
                if part.key not in keys
            ]
            if over and policies:
                self._once.append((over, concerned))
            else:
                self._gone.update(one.key for one in over)
            if failing:
                self._failing[subject, aspect] = failing, policies or concerned

    def notice(self, part: RunPart, policies: Collection[str]) -> None:
        """Tell a `notice_part` with the next message."""
        with self._lock:
            self._once.append(([part], policies))

    def reset(self) -> None:
        """Forget everything, because another replica tells of it now."""
        with self._lock:
            self._gone.update(one.key for parts, _ in self._failing.values() for one in parts)
            self._failing.clear()

    def backup(self, task: Task, policy: str, ending: str) -> None:
        """Ping for a backup by a policy's schedule: `ending` is ``/start``, "" or ``/fail``."""
        if task.kind in {TaskKind.BACKUP, TaskKind.NATIVE} and not task.owner:
            self._pings.append((task, policy, ending))

    def _ping(self) -> None:
        with suppress(IndexError):
            while True:
                task, policy, ending = self._pings.popleft()
                try:
                    found = self._lines(f"{policy}.ping") or self._lines("ping")
                    for pattern in found:
                        url = checked_url(pattern, f"a ping in {self._folder}")
                        if task.cluster:
                            ping(ping_url(url, task.cluster, task.repository), ending, _ANSWER_SECONDS)
                except HastewardError as error:
                    self._warn(f"a ping has failed: {error.message}")

    def _deliver(self) -> None:
        with self._lock:
            rows, gone = [*self._once, *self._failing.values()], self._gone
            self._once, self._gone = [], set()
        by_file: defaultdict[str, list[RunPart]] = defaultdict(list)
        for parts, policies in rows:
            for name in ("notify", *(f"{one}.notify" for one in policies)):
                by_file[name] += parts
        by_url: dict[str, dict[str, RunPart]] = {url: {} for url in self._news}
        for name, found in by_file.items():
            for url in self._urls(name):
                by_url.setdefault(url, {}).update({one.key: one for one in found})
        for url, latest in by_url.items():
            self._tell(url, self._news.pop(url, News()).without(gone - latest.keys()), [*latest.values()])

    def _tell(self, url: str, news: News, parts: Sequence[RunPart]) -> None:
        now, failing = self._clock.now(), [part for part in parts if part.is_alarm]
        news = news.after(parts).reminding(failing, now)
        sent = news.sent(now).without({part.key for part in news.untold if part.kind == "notice"})
        try:
            if news.untold:
                send(self._plugins, url, news.message("hasteward operator", failing), _ANSWER_SECONDS)
                news = sent
        except HastewardError as error:
            self._warn(error.message)
            if error.code == SENT_IN_PART:
                news = sent
        if news != News():
            self._news[url] = news

    def _urls(self, name: str) -> Iterator[str]:
        try:
            yield from checked_urls(self._lines(name), str(self._folder / name))
        except HastewardError as error:
            self._warn(error.message)

    def _lines(self, name: str) -> list[str]:
        """The lines of a file, without comments; none if it does not exist."""
        if "/" in name or not name.isprintable():  # an annotation can name any policy
            return []
        try:
            lines = map(str.strip, text_of((self._folder / name).read_bytes()).splitlines())
        except FileNotFoundError:
            return []
        except (OSError, NotText) as error:
            why = getattr(error, "strerror", "") or "it is not UTF-8 text"
            raise InvalidInput(f"{self._folder / name} cannot be read: {why}") from None
        return [line for line in lines if line and not line.startswith("#")]
