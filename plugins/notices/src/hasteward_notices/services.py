"""Send a message through apprise, which knows mail, Slack, ntfy, Teams and many more by their URLs.

The URLs are secrets, so errors name only their scheme, and the server of a mail.
"""

from __future__ import annotations

import logging
import re
import socket
from contextlib import suppress
from typing import Any
from urllib.parse import unquote

from hasteward.domain.errors import RunFailed
from hasteward_monitoring.notifications import SENT_IN_PART, Message, scheme

#: where a chat would read a name or a server's words as a mention of people, or as a link with another text
_MARKUP = re.compile(r"<(?=[!@#]|\w+:[^>\s]*\|)|(?<!\w)@(?=\w)")
#: the part of a library's error that cannot hold the URL: that of the system, or a mail server's answer
_CAUSE = re.compile(
    r"(?<=\[Errno )-?\d+\] ([\w ]+)|\(([45]\d\d, b'[^']*')"
    r"|(timed out|(?<=\[SSL: )\w+|\w+ extension not supported|Connection unexpectedly closed)"
)
#: shorter parts of a URL are no tokens
_MIN_TOKEN_LENGTH = 8


def send(url: str, message: Message, seconds: float) -> None:
    """Send the message as plain text. Raises RunFailed."""
    import apprise  # late, because it loads all its services

    log = logging.getLogger("apprise")
    log.setLevel(logging.DEBUG)  # only its log has the causes, and the result for each recipient
    log.propagate = False  # it holds the URL
    services = apprise.Apprise(asset=apprise.AppriseAsset(app_id="hasteward", app_desc="hasteward"))
    if not services.add(url):
        raise RunFailed(f"apprise does not understand the {scheme(url)} URL", code="notify.url")
    # A zero-width space keeps a chat from reading the text as markup.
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
    reason = _failure_reason(logs, url) or f"no answer within {seconds:g} s"
    channel = scheme(url) + _mail_server(services[0], url)
    if any(line.level == "INFO" and line.message.startswith("Sent ") for line in logs):
        raise RunFailed(
            f"not all recipients of {channel} got the message: {reason}",
            hint="check the recipients in the URL; the message is not sent again",
            code=SENT_IN_PART,
        )
    raise RunFailed(
        f"no notification was sent by {channel}: {reason}",
        hint="check the URL and the receiving server",
        code="notify.failed",
    )


def _failure_reason(logs: list[Any], url: str) -> str:
    """Return the first warning and the first underlying cause in apprise's log, without the URL's secrets."""
    warnings = [line.message for line in logs if line.level in {"WARNING", "ERROR"}]
    reasons = warnings[:1]
    for line in logs:
        cause = _CAUSE.search(line.message)
        if cause:
            reasons.append(cause[cause.lastindex or 0])  # the group of whichever alternative has matched
            break
    return _without_tokens(": ".join(reasons), url).replace(' to "***"', "")


def probe_mail_server(url: str, seconds: float) -> str:
    """Test the mail server of a ``mailto://`` URL without logging in or sending a mail.

    Return the problem, or "" if the server answers.
    """
    try:
        import apprise  # late, because it loads all its services
    except ImportError as error:
        return f"no mail can be sent: {error}"

    logging.getLogger("apprise").propagate = False  # it holds the URL
    service: Any = apprise.Apprise.instantiate(url)
    if service is None:
        return f"apprise does not understand the {scheme(url)} URL"
    server = f"the mail server {_mail_server(service, url)}".rstrip()
    return _greeting_problem(service, server, seconds)


def _greeting_problem(service: Any, server: str, seconds: float) -> str:
    """Test whether a mail server is reachable, without sending a mail. Return the problem, or "".

    A working SMTP server greets each new connection with the code 220, so this only connects, reads the
    greeting and quits. `service` is apprise's object for the URL, and `server` is how messages name the
    server.
    """
    try:
        with socket.create_connection((service.smtp_host, service.port), seconds) as connection:
            if service.secure_mode == "ssl":
                return ""  # it would greet only after a TLS handshake, so connecting has to suffice
            greeting = connection.recv(1024)
            with suppress(OSError):
                connection.sendall(b"QUIT\r\n")
    except TimeoutError:
        return f"{server} does not answer within {seconds:g} s"
    except OSError as error:
        return f"{server} does not answer: {error.strerror}"
    except ValueError, OverflowError:
        return f"{server} has an invalid name or port"
    return (
        ""
        if greeting.startswith(b"220")
        else f"{server} does not answer with an SMTP greeting that accepts mail"
    )


def _mail_server(service: Any, url: str) -> str:
    """Return the mail server as ``HOST:PORT``, or "" for other services, whose host may be a secret token."""
    host = getattr(service, "smtp_host", "")
    # With a / or ? in the password, apprise takes a part of the login for the server. Never show that.
    is_misread = re.search(r"://[^/?]*:[^/?]*[/?][^=]*@", url) and "." not in host
    return f"{host}:{service.port}" if host and not is_misread else ""


def _without_tokens(text: str, url: str) -> str:
    """Mask in `text` the URL's password, and every part of the URL that is long enough to be a token."""
    password = re.search(r"://[^:/]*:([^/]+)@", url)
    secrets = [password[1]] if password else []
    secrets += [part for part in re.split("[/:@?&=]", url) if len(part) >= _MIN_TOKEN_LENGTH]
    for secret in secrets:
        text = text.replace(secret, "***").replace(unquote(secret), "***")
    return text
