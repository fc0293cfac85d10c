"""Send a message through apprise, which knows mail, Slack, ntfy, Teams and many more by their URLs.

The URLs are secrets, so errors name only their scheme.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable
from urllib.parse import unquote

from hasteward.builtin.notices.news import Message
from hasteward.domain.errors import InvalidInput, RunFailed

_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+]*(?=://\S)")
#: where a chat would read a name or a server's words as a mention of people, or as a link with another text
_MARKUP = re.compile(r"<(?=[!@#]|\w+:[^>\s]*\|)|(?<!\w)@(?=\w)")
#: the part of a library's error that cannot hold the URL: that of the system, or a mail server's answer
_CAUSE = re.compile(
    r"(?<=\[Errno )-?\d+\] ([\w ]+)|\(([45]\d\d, b'[^']*')|(timed out|CERTIFICATE_VERIFY_FAILED)"
)
#: shorter parts of a URL are no tokens
_TOKEN = 8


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


def send(url: str, message: Message, seconds: float) -> None:
    """Send the message as plain text. Raises RunFailed."""
    import apprise  # late, because it loads all its services

    services = apprise.Apprise(asset=apprise.AppriseAsset(app_id="hasteward", app_desc="hasteward"))
    if not services.add(url):
        raise RunFailed(f"apprise does not understand the {scheme(url)} URL", code="notify.url")
    title, body = (_MARKUP.sub("\\g<0>\u200b", text) for text in (message.title, message.body))
    with services.notify(
        body,
        title,
        apprise.NotifyType.FAILURE if message.bad else apprise.NotifyType.SUCCESS,
        apprise.NotifyFormat.TEXT,
        timeout=seconds,
        log_level=logging.DEBUG,
    ) as result:
        if result:
            return
        logs = list(result.logs())
    reasons = [one.message for one in logs if one.level in {"WARNING", "ERROR"}][:1]
    reasons += [found[found.lastindex or 0] for one in logs if (found := _CAUSE.search(one.message))][:1]
    why = _without_tokens(": ".join(reasons), url) or f"no answer within {seconds:g} s"
    raise RunFailed(f"no message was sent by {scheme(url)}: {why}", code="notify.failed")


def _without_tokens(text: str, url: str) -> str:
    password = re.search(r"://[^:/]*:([^/]+)@", url)
    parts = [part for part in re.split("[/:@?&=]", url) if len(part) >= _TOKEN]
    for part in (*(password.groups() if password else ()), *parts):
        text = text.replace(part, "***").replace(unquote(part), "***")
    return text
