"""Send notifications and pings about the clusters of policies.

The URLs are files in a folder where the pod mounts a Secret: ``notify`` and ``ping`` for all policies,
``POLICY.notify`` and ``POLICY.ping`` for one policy. So the operator needs no privilege to read Secrets, a
user who may edit a policy cannot make the operator call a URL, and a policy's deletion can still be reported.
"""

from __future__ import annotations

import threading
from collections import defaultdict, deque
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.run import RunPart
from hasteward.domain.text import NotText, text_of
from hasteward.plugins import Plugins, built_in
from hasteward.ports.context import Clock
from hasteward_monitoring.notifications import NotificationState, checked_urls, deliver, require_sender
from hasteward_monitoring.ping import checked_url, ping, ping_url
from hasteward_monitoring.scheduling.attention import HEALTH, REFUSED
from hasteward_monitoring.scheduling.tasks import Subject, Task, TaskKind

#: what changes within this time goes into one message
_GATHER_SECONDS = 60.0
_PING_SECONDS = 2.0
_TIMEOUT_SECONDS = 10.0
#: the limit of the ping queue, which is only reached if the monitor does not answer
_MAX_PINGS = 10_000


class Messenger:
    """Sends notifications and pings in its own threads, so that no task waits for a mail server.

    `warn` is called with the message of each failure.
    """

    def __init__(
        self, folder: Path, clock: Clock, warn: Callable[[str], None], plugins: Plugins | None = None
    ) -> None:
        """Start the threads that send notifications and pings.

        `folder` holds the files with the URLs. `warn` is called with the message of each failure.
        """
        self._folder = folder
        self._warn = warn
        self._plugins = plugins or built_in()
        # Fail at once if notifications are configured, but no plugin can send them.
        for file in folder.glob("*notify"):
            require_sender(self._plugins, str(file))
        self._clock = clock
        self._lock = threading.Lock()
        #: the failing parts of each aspect of a subject, and the policies that they concern
        self._failing: dict[tuple[Subject, str], tuple[Sequence[RunPart], Collection[str]]] = {}
        #: since the last delivery: notices and resolved problems, and the keys of problems to forget silently
        self._one_time_reports: list[tuple[Sequence[RunPart], Collection[str]]] = []
        self._forgotten_keys: set[str] = set()
        #: by URL, what was sent and what is still to be sent
        self._news: dict[str, NotificationState] = {}
        #: the pings to send: the backup task, its policy's name, and the suffix for the URL
        self._pings: deque[tuple[Task, str, str]] = deque(maxlen=_MAX_PINGS)
        self._stop_functions = (
            clock.every(_GATHER_SECONDS, self._send_notifications),
            clock.every(_PING_SECONDS, self._send_pings),
        )

    def close(self) -> None:
        """Stop sending."""
        self._pings.clear()
        for stop in self._stop_functions:
            stop()

    def update(
        self,
        subject: Subject,
        aspect: str,
        failing: Sequence[RunPart],
        policies: Collection[str],
        accepted: Collection[str] = (),
    ) -> None:
        """Set the problems of a cluster or repository, and report those that have gone as resolved.

        `failing` replaces the earlier problems of the same `aspect`: "health", or "promises" for all others,
        such as an overdue backup. `policies` name the BackupPolicies whose URLs are notified. A gap (data
        missing from a backup) whose id is in `accepted` is reported as accepted instead of resolved.

        Without `policies`, the subject is no longer managed. Then a problem that disappears is dropped
        silently, and a problem that remains goes to the same URLs as before. The end of a repair's refusal
        is not reported either while the cluster is unhealthy, because nothing is OK again.
        """
        failing_keys = {part.key for part in failing}
        with self._lock:
            before, previous_policies = self._failing.pop((subject, aspect), ((), ()))
            resolved = []
            for part in before:
                if part.key in failing_keys:
                    continue
                if part.error == REFUSED and (subject, HEALTH) in self._failing:
                    self._forgotten_keys.add(part.key)
                else:
                    is_accepted = part.key.endswith(tuple(accepted))
                    resolved.append(replace(part, error="", kind="accepted" if is_accepted else ""))
            if resolved and policies:
                self._one_time_reports.append((resolved, previous_policies))
            else:
                self._forgotten_keys.update(part.key for part in resolved)
            if failing:
                self._failing[subject, aspect] = failing, policies or previous_policies

    def notice(self, part: RunPart, policies: Collection[str]) -> None:
        """Add a one-time notice (see `notice_part`) to the next notification."""
        with self._lock:
            self._one_time_reports.append(([part], policies))

    def reset(self) -> None:
        """Forget all problems without reporting them as resolved, because another replica leads now."""
        with self._lock:
            for parts, _ in self._failing.values():
                self._forgotten_keys.update(part.key for part in parts)
            self._failing.clear()

    def backup(self, task: Task, policy: str, ending: str) -> None:
        """Queue a ping to the monitoring URLs of `policy`, if the task is a scheduled backup.

        A task with an `owner` was requested by a user, and is not scheduled. `ending` is appended to the URL:
        ``/start`` at the start, "" for success, or ``/fail``.
        """
        if task.kind in {TaskKind.BACKUP, TaskKind.NATIVE} and not task.owner:
            self._pings.append((task, policy, ending))

    def _send_pings(self) -> None:
        """Send all queued pings. A failed ping causes a warning, and is not retried."""
        with suppress(IndexError):  # the queue is empty; another thread may clear it at any time
            while True:
                task, policy, suffix = self._pings.popleft()
                try:
                    self._send_ping(task, policy, suffix)
                except HastewardError as error:
                    self._warn(f"a ping has failed: {error.message}")

    def _send_ping(self, task: Task, policy: str, suffix: str) -> None:
        """Ping the policy's own URLs, or the general URLs if it has none."""
        patterns = self._read_lines(f"{policy}.ping") or self._read_lines("ping")
        for pattern in patterns:
            url = checked_url(pattern, f"a ping in {self._folder}")
            if task.cluster:
                ping(ping_url(url, task.cluster, task.repository), suffix, _TIMEOUT_SECONDS)

    def _send_notifications(self) -> None:
        """Group notices and problems by the URLs of their policies, and notify each URL of what is new."""
        with self._lock:
            reports = [*self._one_time_reports, *self._failing.values()]
            forgotten = self._forgotten_keys
            self._one_time_reports = []
            self._forgotten_keys = set()
        by_file: defaultdict[str, list[RunPart]] = defaultdict(list)
        for parts, policies in reports:
            by_file["notify"] += parts
            for policy in policies:
                by_file[f"{policy}.notify"] += parts
        by_url: dict[str, dict[str, RunPart]] = {url: {} for url in self._news}
        for name, parts in by_file.items():
            for url in self._urls(name):
                by_url.setdefault(url, {}).update({part.key: part for part in parts})
        for url, latest in by_url.items():
            news = self._news.pop(url, NotificationState()).without(forgotten - latest.keys())
            self._notify_url(url, news, list(latest.values()))

    def _notify_url(self, url: str, news: NotificationState, parts: Sequence[RunPart]) -> None:
        """Send one message to a URL if `parts` have changed or a reminder is due.

        `parts` are the current problems, recoveries and notices. `news` has what the URL's recipients already
        know, and in `untold` what is still to be sent.
        """
        now = self._clock.now()
        failing = [part for part in parts if part.is_alarm]
        news = news.after(parts).reminding(failing, now)
        if news.untold:
            message = news.message("hasteward operator", failing)
            delivery = deliver(self._plugins, url, message, _TIMEOUT_SECONDS)
            if delivery.failure:
                self._warn(delivery.failure)
            if delivery.is_settled:
                notices = {part.key for part in news.untold if part.kind == "notice"}
                news = news.sent(now).without(notices)
        if news != NotificationState():
            self._news[url] = news

    def _urls(self, name: str) -> Iterator[str]:
        """Yield the notification URLs in the file `name`. An invalid file only causes a warning."""
        try:
            yield from checked_urls(self._read_lines(name), str(self._folder / name))
        except HastewardError as error:
            self._warn(error.message)

    def _read_lines(self, name: str) -> list[str]:
        """Return the lines of the URL file `name` without comments, or [] if there is no such file."""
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
