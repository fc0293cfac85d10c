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
