"""The plugin that sends messages, by mail and in chats."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import hookimpl

if TYPE_CHECKING:
    from hasteward_monitoring.notifications import Message


@hookimpl
def send(url: str, message: Message, seconds: float) -> bool:
    """Send the message through apprise. This is the fallback for URLs that no other plugin handles."""
    from hasteward_notices import services

    services.send(url, message, seconds)
    return True


@hookimpl
def probe(url: str, seconds: float) -> str | None:
    """Return the problem with the URL's mail server, "" if it answers, or None for other services.

    Only a mail server can be tested without sending a message.
    """
    if not url.lower().startswith("mailto"):
        return None
    from hasteward_notices import services

    return services.probe_mail_server(url, seconds)
