"""The plugin that sends messages, by mail and in chats."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import hookimpl

if TYPE_CHECKING:
    from hasteward.app.news import Message


@hookimpl
def send(url: str, message: Message, seconds: float) -> bool:
    """Take every URL that no other plugin has taken."""
    from hasteward.builtin.notices import services

    services.send(url, message, seconds)
    return True


@hookimpl
def probe(url: str, seconds: float) -> str | None:
    """Only a mail server can be asked without sending a message."""
    if not url.lower().startswith("mailto"):
        return None
    from hasteward.builtin.notices import services

    return services.probe_mail_server(url, seconds)
