"""What people are told: only what has changed since the last message, in words."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.domain.run import RunPart
from hasteward.plugins import Plugins

_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+]*(?=://\S)")
#: chats cut long messages, so further failures are only named
_EXPLAINED = 10
_LONGEST_LINE = 600


@dataclass(frozen=True, slots=True)
class Message:
    """A message for people, in plain text. It is `bad` if something does not work."""

    title: str
    body: str
    bad: bool = False


@dataclass(frozen=True, slots=True)
class News:
    """What the readers of one URL know. `told` has the error of each part that they take to be failing;
    `untold` are the parts that have changed since.
    """

    told: Mapping[str, str] = field(default_factory=dict)
    untold: tuple[RunPart, ...] = ()

    def after(self, parts: Sequence[RunPart]) -> News:
        """With these results. A failure with the same code as before is no change."""
        latest = {one.key: one for one in (*self.untold, *parts)}.values()
        return News(self.told, tuple(one for one in latest if one.error != self.told.get(one.key, "")))

    def without(self, keys: Collection[str]) -> News:
        """Without parts that are not done any more."""
        told = {key: error for key, error in self.told.items() if key not in keys}
        return News(told, tuple(one for one in self.untold if one.key not in keys))

    def sent(self) -> News:
        """After the message was delivered."""
        known = {**self.told, **{one.key: one.error for one in self.untold}}
        return News({key: error for key, error in known.items() if error})

    def message(self, origin: str, parts: Sequence[RunPart], closing: Sequence[str] = ()) -> Message:
        """The changes, and how the other `parts` stand. `origin` begins the title."""
        failed = [one for one in self.untold if one.error]
        well = [one for one in self.untold if not one.error]
        still = [one for one in parts if one.error and one not in failed]
        done = [one for one in parts if not one.error]
        states = ((failed, "failed"), (well, "well again"), (still, "still failing"))
        said = [f"{_subject(some)} {state}" for some, state in states if some]
        said += [f"{_subject(done)} done"] if done and (failed or not well) else []
        blocks = [
            *(one.text for one in failed[:_EXPLAINED]),
            *_listed("Also failed", failed[_EXPLAINED:]),
            *_listed("Well again", well),
            *_listed("Still failing", still),
            closing,
        ]
        body = "\n\n".join("\n".join(map(_line, block)) for block in blocks if block)
        return Message(_line(f"{origin}: {'; '.join(said)}"), body, bad=bool(failed or still))


def checked_urls(items: Iterable[str], place: str) -> list[str]:
    """The URLs of a list. A variable is split at commas, which also separate the recipients within a URL."""
    urls: list[str] = []
    for item in map(str.strip, items):
        if _SCHEME.match(item):
            urls.append(item)
        elif urls and "://" not in item:
            urls[-1] += f",{item}"
        else:
            raise InvalidInput(
                f"{place}: a value given is not a URL",
                hint='write it as apprise does, for example "mailto://localhost?from=db@example.org&to=me@example.org"',
                code="setting.invalid",
            )
    return urls


def scheme(url: str) -> str:
    """All that may be shown of a URL."""
    return f"{url.partition('://')[0]}://"


def require_sender(plugins: Plugins, what: str) -> None:
    """Raise InvalidInput if every plugin that sends messages is switched off."""
    if not any("send" in plugin.hooks for plugin in plugins.loaded):
        plugins.require("mail", what)


def send(plugins: Plugins, url: str, message: Message, seconds: float) -> None:
    """Hand the message to the plugin that takes the URL. Raises RunFailed, InvalidInput."""
    for plugin in reversed(plugins.loaded):
        if plugin.call("send", url=url, message=message, seconds=seconds):
            return
    plugins.require("mail", f"a message by {scheme(url)}")
    raise RunFailed(f"no plugin sends messages by {scheme(url)}", code="notify.url")


def _subject(parts: Sequence[RunPart]) -> str:
    return parts[0].title if len(parts) == 1 else str(len(parts))


def _listed(heading: str, parts: Sequence[RunPart]) -> Iterator[list[str]]:
    if parts:
        yield [f"{heading}:", *(f"  {one.title}" for one in parts)]


def _line(text: str) -> str:
    """One line, whatever a name or a server has put into it. A command is never cut."""
    text = "".join(one if one.isprintable() else " " for one in text)
    whole = len(text) <= _LONGEST_LINE or text.lstrip().startswith("next: ")
    return text if whole else f"{text[:_LONGEST_LINE]}…"
