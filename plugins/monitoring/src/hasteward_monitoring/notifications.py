"""Compose and send notifications: what has changed since the last message, and weekly reminders."""

from __future__ import annotations

import re
import zlib
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput, RunFailed
from hasteward.domain.run import RunPart
from hasteward.domain.suggestion import Suggestion, names_command, suggestions_in, with_commands
from hasteward.plugins import Plugins

if TYPE_CHECKING:
    from hasteward_monitoring.scheduling.attention import Reason

#: the error of a message that only some recipients have got
SENT_IN_PART = "notify.partial"
_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+]*(?=://\S)")
_MEANT_AS_URL = re.compile(r"[^@&?=]*(:/|//)|mailtos?:")
NO_URL = "an address gets no notifications, because it does not begin with a scheme such as mailto://"
#: a message is read on a phone, so further parts are only named, and the rest is counted
_MAX_DETAILED = 3
_MAX_LISTED = 10
_LONGEST_TITLE = 70
_LONGEST_CAUSE = 110
_LONGEST_LINE = 600
#: a little less than a week, because a job may start somewhat earlier than it did a week ago
_REMINDER_INTERVAL = timedelta(days=7, hours=-2)
_NEXT = "    next: "


@dataclass(frozen=True, slots=True)
class Message:
    """A message for people, in plain text. It is `bad` if something does not work."""

    title: str
    body: str
    bad: bool = False


def with_completed_commands(reason: Reason, complete: Callable[[str], str]) -> Reason:
    """Return the reason with `complete` applied to each command that its notification shows."""
    return replace(reason, next=complete(reason.next), hint=with_commands(reason.hint, complete))


def reason_part(subject: ClusterRef | str, reason: Reason) -> RunPart:
    """Build the paragraph of a notification that says why `subject`, a cluster or a name, needs attention.

    It has a title, the cause, hints, the time of the last success, and one command to run next. Only lost
    data can need several commands: a restore for each table.
    """
    from hasteward_monitoring.scheduling.attention import (
        GAP,  # slow to import, and most runs have no reason to report
    )

    # To the recipient, a gap in a backup and a failed native backup are both problems of the "backup".
    about = "backup" if reason.about in {GAP, "native"} else reason.about
    title = titled(subject, reason.summary)
    # Hints that contain a command are dropped, because a message suggests only one command.
    lines = reason.hint.splitlines()
    hints = (line for line in lines if not _has_command(line))
    is_loss = reason.about == GAP and names_command(reason.next, "restore")
    text = [title, f"Cause: {reason.text}", *(f"hint: {line}" for line in hints)]
    if is_loss and names_command(reason.hint, "accept"):
        text.append("hint: if the loss is intended, `hasteward accept` ends this alert")
    if reason.repository not in {"", subject}:
        text.append(f"Repository: {reason.repository}")
    if reason.last_good:
        text.append(f"Last good {about}: {reason.last_good.astimezone(UTC):%Y-%m-%d %H:%M} UTC")
    elif about == "backup":
        text.append(f"Last good backup: {'none' if reason.code == 'backup.missing' else 'unknown'}")
    text.append(_NEXT + reason.next)
    if is_loss:
        text += [_NEXT + line for line in lines if line.startswith(Suggestion("restore"))]
    # The key identifies this problem across runs. For a gap, `item` is the gap's id. It must come last,
    # because the operator recognizes an accepted gap by the end of the key.
    key = f"{subject} {reason.about} {reason.repository} {reason.item}"
    return RunPart(key=key, title=title, error=reason.code, text=tuple(text), topic=titled(subject, about))


def _has_command(line: str) -> bool:
    """Return whether a line of a hint has a command of ours. That of a stored record has it as text."""
    return bool(suggestions_in(line) or re.search(r"(^|: )hasteward \w", line))


def notice_part(subject: ClusterRef | str, code: str, summary: str, text: str, command: str) -> RunPart:
    """Build a notice, which is sent once and is not an alarm. `summary` is a few words for the title."""
    title = titled(subject, summary)
    # The key has only a checksum of the text: the text may hold a secret, and keys are not masked.
    key = f"{subject} {code} {zlib.crc32(text.encode(errors='replace'))}"
    return RunPart(key, title, code, (title, text, _NEXT + command), kind="notice")


@dataclass(frozen=True, slots=True)
class NotificationState:
    """The notification state of one URL: what its recipients know, and what remains to be sent.

    The mappings are by the key of a part. `told` has the error code of each part that was reported as
    failing, and `times` the time of its last report. `untold` are the parts for the next message. `found` has
    the unresolved parts, as they were last seen.
    """

    told: Mapping[str, str] = field(default_factory=dict)
    untold: tuple[RunPart, ...] = ()
    found: Mapping[str, RunPart] = field(default_factory=dict)
    times: Mapping[str, datetime] = field(default_factory=dict)

    def after(self, parts: Sequence[RunPart]) -> NotificationState:
        """Return the state after a run with these parts, with every change queued in `untold` for sending.

        A part has changed if its error code differs from the code last reported, which is in `told`. So a new
        failure and a recovery are sent, but the same failure is not sent again.
        """
        seen, dropped = self._reconcile(parts)
        # the end of a notice is not reported, and does not cancel a notice that is still queued
        ended_notices = {key for key, part in seen.items() if part.kind == "notice" and not part.error}
        latest = {part.key: part for part in self.untold}
        for key, part in seen.items():
            if key not in ended_notices:
                latest[key] = part
        changes = tuple(part for key, part in latest.items() if part.error != self.told.get(key, ""))
        unresolved = {key: part for key, part in {**self.found, **seen}.items() if part.error}
        dropped |= ended_notices - latest.keys()
        return replace(self, untold=changes, found=unresolved).without(dropped)

    def _reconcile(self, parts: Sequence[RunPart]) -> tuple[dict[str, RunPart], set[str]]:
        """Compare a run's parts with the open problems. Return the updated parts, and the keys to forget.

        Each open problem (`found`) has a `scope`, such as a series of backups, and a part `covers` the scopes
        that the run has fully checked. A problem in a checked scope that was not found again is resolved. An
        "explained" part is forgotten, because other parts describe its failure.
        """
        seen: dict[str, RunPart] = {}
        checked_scopes: set[str] = set()
        for part in parts:
            if part.kind == "mistake":
                continue  # it says nothing about the work, so an open alarm stays as it is
            checked_scopes.update(part.covers)
            # what both a run and the status after it have found is reported once, with the run's text
            if not (part.is_from_status and part.key in seen):
                seen[part.key] = self._merge_with_open(part)
        checking_jobs = {part.key for part in parts if part.covers}
        dropped = {part.key for part in parts if part.kind == "explained"}
        for key, part in self.found.items():
            if key in seen:
                continue
            if part.scope in checked_scopes:
                seen[key] = replace(part, error="")
            elif part.job in checking_jobs:
                # the job covers other data now, so it is unknown whether the problem is resolved
                dropped.add(key)
        return seen, dropped

    def _merge_with_open(self, part: RunPart) -> RunPart:
        """Merge a new part with the open problem of the same key, and decide which check will resolve it.

        A job, a manual run and the host's status check can all find the same problem. The result's `job`
        names the check that will look again: a job if any has found it, otherwise the status check. A problem
        that is now resolved keeps its earlier text, so that the message can say what is over.
        """
        before = self.found.get(part.key)
        if before is None:
            return part
        if not part.error:
            return replace(before, error="", kind=part.kind)
        is_watched_by_job = before.job and not before.is_from_status
        if part.is_from_status and is_watched_by_job:
            return before
        if before.is_from_status and not part.job:
            return replace(part, job=before.job, scope=before.scope)
        return replace(part, job=part.job or before.job)

    def alarms(self, parts: Sequence[RunPart], standing: Collection[str], now: datetime) -> list[RunPart]:
        """Return the open alarms of this run's `parts`, and the earlier alarms that still apply.

        `standing` names the jobs that are still scheduled, and a job's alarm applies while it is among them.
        A manual command may never be repeated, so its alarm applies only for a week, and only to runs with
        the same topic, such as "shop: backup". During a manual command `standing` is empty, and that second
        rule is used for all alarms.
        """
        keys = {part.key for part in parts}
        topics = {part.topic for part in parts}

        def still_applies(part: RunPart) -> bool:
            if part.job and standing:
                return part.job in standing
            return bool(part.topic) and part.topic in topics and not self._was_reported_a_week_ago(part, now)

        return [
            part for key, part in self.found.items() if part.is_alarm and (key in keys or still_applies(part))
        ]

    def reminding(self, alarms: Sequence[RunPart], now: datetime) -> NotificationState:
        """Queue all `alarms` again if any was last reported a week ago, so that they share one reminder."""
        if not any(self._was_reported_a_week_ago(part, now) for part in alarms):
            return self
        return replace(self, untold=tuple(_unique_by_key([*self.untold, *alarms])))

    def _was_reported_a_week_ago(self, part: RunPart, now: datetime) -> bool:
        return abs(now - self.times.get(part.key, now)) >= _REMINDER_INTERVAL

    def without(self, keys: Collection[str]) -> NotificationState:
        """Return the state without the parts with these keys, for work that is no longer done."""
        return NotificationState(
            {key: error for key, error in self.told.items() if key not in keys},
            tuple(part for part in self.untold if part.key not in keys),
            {key: part for key, part in self.found.items() if key not in keys},
            {key: time for key, time in self.times.items() if key not in keys},
        )

    def sent(self, now: datetime | None = None) -> NotificationState:
        """Return the state after the queued parts were delivered. Resolved problems are forgotten.

        Without `now`, the times for the weekly reminder stay as they are.
        """
        reported = dict(self.told)
        times = dict(self.times)
        for part in self.untold:
            reported[part.key] = part.error
            if now:
                times[part.key] = now
        resolved = {key for key, error in reported.items() if not error}
        return NotificationState(told=reported, untold=(), found=self.found, times=times).without(resolved)

    def message(self, origin: str, parts: Sequence[RunPart], closing: Sequence[str] = ()) -> Message:
        """Compose the message about the queued changes, and about the alarms in `parts` that are still open.

        The title shows the most important news: new alarms, else reminders, else recoveries, else the rest.
        It ends with `origin`, the sender's name. The lines of `closing` end the body.
        """
        new = [part for part in self.untold if part.is_alarm and part.error != self.told.get(part.key)]
        alarms = _unique_by_key(part for part in (*new, *self.untold, *parts) if part.is_alarm)
        still_open = alarms[len(new) :]  # the new alarms come first
        reminders = [part for part in still_open if part in self.untold]
        notices = [part for part in self.untold if part.kind == "notice"]
        accepted = [part for part in self.untold if part.kind == "accepted"]
        resolved = _successful(self.untold)
        if notices and not (new or reminders or accepted or resolved):
            # repeating known alarms would turn a mere notice into an alarm
            still_open = []

        # A topic is not announced as OK again while it has another alarm.
        failing = {part.topic or part.title for part in alarms}
        good_news = _topic_titles(accepted, failing, "gap accepted") or _topic_titles(
            resolved, failing, "OK again"
        )
        detailed = new or reminders
        if not detailed and not good_news:
            detailed = still_open
        if detailed:
            title = _headline([part.title for part in detailed], "" if new else " (still)")
        else:
            notice_titles = [part.title for part in notices]
            title = _headline(good_news or notice_titles or _topic_titles(_successful(parts), (), "done"))
            if still_open:
                title += f"; {len(still_open)} still open"

        blocks = [
            *_detail_blocks(detailed),
            *_list_block("Accepted", accepted),
            *_list_block("Resolved", resolved),
            *_list_block("Still open", [part for part in still_open if part not in detailed]),
            *_detail_blocks(notices),
            closing,
        ]
        body = "\n\n".join("\n".join(map(_printable_line, block)) for block in blocks if block)
        return Message(_printable_line(f"{title} - {origin}"), body, bad=bool(new or still_open))


def checked_urls(items: Iterable[str], place: str) -> list[str]:
    """Return the notification URLs in `items`, rejoining a URL that was split at a comma.

    An environment variable is split at commas, but commas also separate the recipients within a URL. If no
    item is a URL, raise InvalidInput, which names the setting `place`. A single mistyped URL must not silence
    the others, so it only fails later, in `send`.
    """
    urls: list[str] = []
    for item in map(str.strip, items):
        if urls and not _MEANT_AS_URL.match(item):
            urls[-1] += f",{item}"
        else:
            urls.append(item)
    if urls and not any(map(scheme, urls)):
        raise InvalidInput(
            f"{place}: a value given is not a URL",
            hint='write it as apprise does, for example "mailto://localhost?from=db@example.org&to=me@example.org"',
            code="setting.invalid",
        )
    return urls


def scheme(url: str) -> str:
    """Return the scheme, such as ``mailto://``, or "" if there is none. The rest of a URL may be secret."""
    match = _SCHEME.match(url)
    return f"{match[0]}://" if match else ""


def require_sender(plugins: Plugins, what: str) -> None:
    """Raise InvalidInput if every plugin that sends messages is switched off.

    The error names the built-in sender, "mail", and `what`, the setting that needs it.
    """
    if not any("send" in plugin.hooks for plugin in plugins.loaded):
        plugins.require_switched_on("mail", what)


def send(plugins: Plugins, url: str, message: Message, seconds: float) -> None:
    """Offer the message to each plugin, the last loaded first, until one handles this kind of URL.

    Raises RunFailed if sending fails or no plugin handles the URL, and InvalidInput if the built-in sender
    "mail" is needed but switched off or broken.
    """
    if not scheme(url):
        raise RunFailed(NO_URL, code="notify.url")
    for plugin in reversed(plugins.loaded):
        if plugin.call("send", url=url, message=message, seconds=seconds):
            return
    plugins.require("mail", f"a message by {scheme(url)}")
    raise RunFailed(
        f"no plugin sends notifications by {scheme(url)}",
        hint="correct the URL, or install a plugin for it",
        code="notify.url",
    )


@dataclass(frozen=True, slots=True)
class Delivery:
    """How sending has ended. A message that is not settled goes with the next one. `failure` says why."""

    is_settled: bool
    failure: str = ""


def deliver(plugins: Plugins, url: str, message: Message, seconds: float) -> Delivery:
    """Send a message, and return a failure instead of raising it, so that the other URLs still get theirs.

    A message that only some recipients have got is settled, because every retry would reach them again.
    """
    try:
        send(plugins, url, message, seconds)
    except HastewardError as error:
        return Delivery(is_settled=error.code == SENT_IN_PART, failure=error.message)
    return Delivery(is_settled=True)


def titled(subject: ClusterRef | str, words: str) -> str:
    """Return a title such as ``db/shop: backup failed``, or only `words` if the subject is empty."""
    name = subject if isinstance(subject, str) else f"{subject.namespace}/{subject.name}"
    return f"{name}: {words}" if name else words


def _unique_by_key(parts: Iterable[RunPart]) -> list[RunPart]:
    """Return the last part for each key, in the order in which the keys first appear."""
    return list({part.key: part for part in parts}.values())


def _successful(parts: Iterable[RunPart]) -> list[RunPart]:
    """Return the parts that have no error and are of no special kind, such as a notice."""
    return [part for part in parts if not (part.error or part.kind)]


def _topic_titles(parts: Sequence[RunPart], excluded: Collection[str], state: str) -> list[str]:
    """Return a title for each distinct topic of `parts` that is not `excluded`.

    The topic "shop: backup" and the `state` "OK again" give "shop: backup OK again".
    """
    topics = dict.fromkeys(part.topic or part.title for part in parts)
    return [f"{topic} {state}" for topic in topics if topic not in excluded]


def _headline(titles: Sequence[str], remark: str = "") -> str:
    """Return the subject line of a message: the first title, `remark`, and the number of other titles."""
    first = titles[0] if titles else ""
    more = f", and {len(titles) - 1} more" if len(titles) > 1 else ""
    return _truncate(first, _LONGEST_TITLE) + remark + more


def _detail_blocks(parts: Sequence[RunPart]) -> Iterator[Sequence[str]]:
    """Yield paragraphs: the full text of one part for each of the first few topics, then a list of the rest.

    If the full texts all end with the same suggested command, that command appears only once, after them.
    """
    by_topic: dict[str, RunPart] = {}
    for part in parts:
        by_topic.setdefault(part.topic or part.title, part)
    detailed = list(by_topic.values())[:_MAX_DETAILED]
    last_lines = {part.text[-1:] for part in detailed}
    if len(detailed) > 1 and len(last_lines) == 1:
        yield from (part.text[:-1] for part in detailed)
        yield last_lines.pop()
    else:
        yield from (part.text for part in detailed)
    yield from _list_block("Also", [part for part in parts if part not in detailed])


def _list_block(heading: str, parts: Sequence[RunPart]) -> Iterator[list[str]]:
    """Yield one paragraph that lists the title and the cause of the first parts; nothing without parts."""
    if not parts:
        return
    lines = [f"{heading}:"]
    for part in parts[:_MAX_LISTED]:
        lines.append(f"- {part.title}")
        if len(part.text) > 1:
            cause = part.text[1]
            lines.append(f"  {_truncate(cause, _LONGEST_CAUSE)}")
    if len(parts) > _MAX_LISTED:
        lines.append(f"- and {len(parts) - _MAX_LISTED} more")
    yield lines


def _truncate(text: str, longest: int) -> str:
    return text if len(text) <= longest else f"{text[:longest]}…"


def _printable_line(text: str) -> str:
    """Make one printable line of a text that may quote a name or a server. A command is never truncated."""
    text = "".join(letter if letter.isprintable() else " " for letter in text)
    return text if text.lstrip().startswith("next: ") else _truncate(text, _LONGEST_LINE)
