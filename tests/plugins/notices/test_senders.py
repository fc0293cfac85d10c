"""What becomes of a message if a plugin that sends it fails."""

from __future__ import annotations

from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest
from toy_cli import Entry

from hasteward import DependencyError, RunFailed, RunPart, hookimpl
from hasteward.hookspecs import PLUGIN_GROUP
from hasteward_notices.messages import Messages

NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)
ALARM = RunPart("box", "box: backup failed", "run.failed", ("box: backup failed",))


def test_any_error_of_a_sender_delays_only_the_message_of_its_url(cli: Any) -> None:
    unreachable = {"pager://ada"}
    sent: list[str] = []

    def send(url: str) -> bool:
        if url in unreachable:
            raise DependencyError("the pager's program is missing")
        sent.append(url)
        return True

    cli.entries.append(Entry("site", PLUGIN_GROUP, SimpleNamespace(send=hookimpl(send))))
    urls = ["pager://ada", "pager://bob"]
    messages = Messages(urls, verbs=(), always=False, seconds=1, plugins=cli.world.plugins())

    with pytest.raises(RunFailed, match="the pager's program is missing"):
        messages.tell([ALARM], (), NOON)
    assert sent == ["pager://bob"]

    unreachable.clear()
    messages.tell([ALARM], (), NOON)
    assert sent == ["pager://bob", "pager://ada"]
