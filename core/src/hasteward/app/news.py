"""What people are told: what has changed since the last message, and each week what is still wrong."""

from __future__ import annotations

import re
import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.domain.run import RunPart
from hasteward.plugins import Plugins
from hasteward.scheduling.verdict import GAP, Reason

#: the error of a message that some recipients have got; a retry would reach them again and again
SENT_IN_PART = "notify.partial"
_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+]*(?=://\S)")
_MEANT_AS_URL = re.compile(r"[^@&?=]*(:/|//)|mailtos?:")
NO_URL = "an address gets no messages, because it does not begin with a scheme such as mailto://"
#: a message is read on a phone, so further parts are only named, and the rest is counted
_EXPLAINED, _NAMED = 3, 10
_LONGEST_TITLE, _LONGEST_CAUSE, _LONGEST_LINE = 70, 110, 600
#: a week, also for a job that starts a little earlier than a week ago
_REPEAT = timedelta(days=7, hours=-2)
_NEXT = "    next: "


@dataclass(frozen=True, slots=True)
class Message:
    """A message for people, in plain text. It is `bad` if something does not work."""

    title: str
    body: str
    bad: bool = False


def reason_part(subject: ClusterRef | str, reason: Reason) -> RunPart:
    """A reason of the verdict about a cluster, or about what has this name. Its key ends with its `item`."""
    about = "backup" if reason.about in {GAP, "native"} else reason.about
    title = titled(subject, reason.summary)
    # there is one command, and its output has the further ones
    hints = (line for line in reason.hint.splitlines() if not re.search(r"(^|: )hasteward \w", line))
    text = [title, f"Cause: {reason.text}", *(f"hint: {line}" for line in hints)]
    if reason.repository not in {"", subject}:
        text.append(f"Repository: {reason.repository}")
    if reason.last_good:
        text.append(f"Last good {about}: {reason.last_good.astimezone(UTC):%Y-%m-%d %H:%M} UTC")
    elif about == "backup":
        text.append(f"Last good backup: {'none' if reason.code == 'backup.missing' else 'unknown'}")
    key = f"{subject} {reason.about} {reason.repository} {reason.item}"
    return RunPart(key, title, reason.code, (*text, _NEXT + reason.next), titled(subject, about))


def notice_part(subject: ClusterRef | str, code: str, summary: str, text: str, command: str) -> RunPart:
    """Something that is told once, and is no alarm. `summary` has a few words, as that of a reason."""
    title = titled(subject, summary)
    key = f"{subject} {code} {zlib.crc32(text.encode(errors='replace'))}"  # secrets are not hidden in keys
    return RunPart(key, title, code, (title, text, _NEXT + command), kind="notice")


@dataclass(frozen=True, slots=True)
class News:
    """What the readers of one URL know. `told` has the error of each part that they take to be failing, and
    `times` when they were last told of it. `untold` are the parts for the next message. `found` has the parts
    that are not over, as they were last seen.
    """

    told: Mapping[str, str] = field(default_factory=dict)
    untold: tuple[RunPart, ...] = ()
    found: Mapping[str, RunPart] = field(default_factory=dict)
    times: Mapping[str, datetime] = field(default_factory=dict)

    def after(self, parts: Sequence[RunPart]) -> News:
        """With these results. A failure with the same code as before is no change."""
        seen: dict[str, RunPart] = {}
        for part in parts:
            # what both a run and the status after it have found is told once, in the words of the run
            if not (part.is_from_status and part.key in seen):
                seen[part.key] = self._continued(part)
        covered = {scope for part in parts for scope in part.covers}
        looked = {part.key for part in parts if part.covers}
        gone = {part.key for part in parts if part.kind == "explained"}
        for key, part in self.found.items():
            if key not in seen and part.scope in covered:
                seen[key] = replace(part, error="")
            elif key not in seen and part.job in looked:
                gone.add(key)  # its job has other data now, so nobody knows whether this is well
        # the end of a notice is no news, and does not take back one that still waits
        ended = {key for key, part in seen.items() if part.kind == "notice" and not part.error}
        latest = {part.key: part for part in self.untold} | {k: v for k, v in seen.items() if k not in ended}
        untold = tuple(part for key, part in latest.items() if part.error != self.told.get(key, ""))
        found = {key: part for key, part in {**self.found, **seen}.items() if part.error}
        return replace(self, untold=untold, found=found).without(gone | (ended - latest.keys()))

    def _continued(self, part: RunPart) -> RunPart:
        """What is over keeps its words, and what a run by hand sees again keeps its job.

        An alarm that the host's status sees too is ended by its job; without a job, by the status.
        """
        if (before := self.found.get(part.key)) is None:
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
        """What is wrong after a run with these parts, also from earlier runs of the `standing` jobs.

        A command without a job may never be repeated, so its alarm counts for a week, and for the same topic.
        So does that of a job beside such a command, which knows no `standing`.
        """
        keys, topics = {part.key for part in parts}, {part.topic for part in parts}

        def holds(part: RunPart) -> bool:
            if part.job and standing:
                return part.job in standing
            return bool(part.topic) and part.topic in topics and not self._is_old(part, now)

        return [part for key, part in self.found.items() if part.is_alarm and (key in keys or holds(part))]

    def reminding(self, alarms: Sequence[RunPart], now: datetime) -> News:
        """If one of the alarms was told a week ago, all are told again: that is one message a week."""
        if not any(self._is_old(part, now) for part in alarms):
            return self
        return replace(self, untold=tuple({part.key: part for part in (*self.untold, *alarms)}.values()))

    def _is_old(self, part: RunPart, now: datetime) -> bool:
        return abs(now - self.times.get(part.key, now)) >= _REPEAT

    def without(self, keys: Collection[str]) -> News:
        """Without parts that are not done any more."""
        return News(
            {key: error for key, error in self.told.items() if key not in keys},
            tuple(part for part in self.untold if part.key not in keys),
            {key: part for key, part in self.found.items() if key not in keys},
            {key: time for key, time in self.times.items() if key not in keys},
        )

    def sent(self, now: datetime | None = None) -> News:
        """After the message was delivered."""
        told = {**self.told, **{part.key: part.error for part in self.untold}}
        times = {**self.times, **{part.key: now for part in self.untold if now}}
        return News(told, (), self.found, times).without({key for key, error in told.items() if not error})

    def message(self, origin: str, parts: Sequence[RunPart], closing: Sequence[str] = ()) -> Message:
        """The changes, and how the other `parts` stand. `origin` ends the title."""
        new = [part for part in self.untold if part.is_alarm and part.error != self.told.get(part.key)]
        alarms = list({part.key: part for part in (*new, *self.untold, *parts) if part.is_alarm}.values())
        still, unwell = alarms[len(new) :], {part.topic or part.title for part in alarms}
        notices = [part for part in self.untold if part.kind == "notice"]
        accepted = [part for part in self.untold if part.kind == "accepted"]
        over = [part for part in self.untold if not (part.error or part.kind)]
        done = [part for part in parts if not (part.error or part.kind)]
        reminded = [part for part in still if part in self.untold]
        ended = _topics(accepted, unwell, "gap accepted") or _topics(over, unwell, "well again")
        # beside a notice alone, what was told before would make it an alarm
        still = still if new or reminded or accepted or over or not notices else []
        explained = new or reminded or ([] if ended else still)
        if explained:
            title = _headline([part.title for part in explained], "" if new else " (still)")
        else:
            title = _headline(ended or [part.title for part in notices] or _topics(done, (), "done"))
            title += f"; {len(still)} still open" if still else ""
        blocks = [
            *_explained(explained),
            *_listed("Accepted", accepted),
            *_listed("Over", over),
            *_listed("Still open", [part for part in still if part not in explained]),
            *_explained(notices),
            closing,
        ]
        body = "\n\n".join("\n".join(map(_line, block)) for block in blocks if block)
        return Message(_line(f"{title} - {origin}"), body, bad=bool(new or still))


def checked_urls(items: Iterable[str], place: str) -> list[str]:
    """The URLs of a list. A variable is split at commas, which also separate the recipients within a URL.

    Raises InvalidInput if none is a URL. A mistyped one must not silence the others, so it fails in `send`.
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
    """All that may be shown of a URL; "" if it is none."""
    return f"{match[0]}://" if (match := _SCHEME.match(url)) else ""


def require_sender(plugins: Plugins, what: str) -> None:
    """Raise InvalidInput if every plugin that sends messages is switched off."""
    if not any("send" in plugin.hooks for plugin in plugins.loaded):
        plugins.require_switched_on("mail", what)


def send(plugins: Plugins, url: str, message: Message, seconds: float) -> None:
    """Hand the message to the plugin that takes the URL. Raises RunFailed, InvalidInput."""
    if not scheme(url):
        raise RunFailed(NO_URL, code="notify.url")
    for plugin in reversed(plugins.loaded):
        if plugin.call("send", url=url, message=message, seconds=seconds):
            return
    plugins.require("mail", f"a message by {scheme(url)}")
    raise RunFailed(f"no plugin sends messages by {scheme(url)}", code="notify.url")


def titled(subject: ClusterRef | str, words: str) -> str:
    """Which data, then what about it."""
    name = subject if isinstance(subject, str) else f"{subject.namespace}/{subject.name}"
    return f"{name}: {words}" if name else words


def _topics(parts: Sequence[RunPart], but: Collection[str], state: str) -> list[str]:
    topics = dict.fromkeys(part.topic or part.title for part in parts)
    return [f"{topic} {state}" for topic in topics if topic not in but]


def _headline(titles: Sequence[str], remark: str = "") -> str:
    more = f", and {len(titles) - 1} more" if titles[1:] else ""
    return _cut("".join(titles[:1]), _LONGEST_TITLE) + remark + more


def _explained(parts: Sequence[RunPart]) -> Iterator[Sequence[str]]:
    """The first part of the first few topics in full. A command that they share comes once, after them."""
    by_topic: dict[str, RunPart] = {}
    for part in parts:
        by_topic.setdefault(part.topic or part.title, part)
    first = list(by_topic.values())[:_EXPLAINED]
    if first[1:] and len({part.text[-1:] for part in first}) == 1:
        yield from (*(part.text[:-1] for part in first), first[0].text[-1:])
    else:
        yield from (part.text for part in first)
    yield from _listed("Also", [part for part in parts if part not in first])


def _listed(heading: str, parts: Sequence[RunPart]) -> Iterator[list[str]]:
    lines = [f"{heading}:"]
    for part in parts[:_NAMED]:
        lines += [f"- {part.title}", *(f"  {_cut(cause, _LONGEST_CAUSE)}" for cause in part.text[1:2])]
    if parts:
        yield lines + ([f"- and {len(parts) - _NAMED} more"] if parts[_NAMED:] else [])


def _cut(text: str, longest: int) -> str:
    return text if len(text) <= longest else f"{text[:longest]}…"


def _line(text: str) -> str:
    """One line, whatever a name or a server has put into it. A command is never cut."""
    text = "".join(letter if letter.isprintable() else " " for letter in text)
    return text if text.lstrip().startswith("next: ") else _cut(text, _LONGEST_LINE)
