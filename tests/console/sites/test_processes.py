"""The commands that pages and plans start."""

from __future__ import annotations

import asyncio

import pytest

from hasteward_console.model.problem import Denied
from hasteward_console.sites.processes import AT_ONCE, WAITING, Processes, flag


def test_no_value_becomes_a_flag() -> None:
    assert flag("from_cluster", "--force", "a b") == ("--from-cluster=--force", "--from-cluster", "a b")


def test_equal_questions_share_a_command_and_too_many_others_are_refused() -> None:
    async def ask() -> None:
        processes = Processes(())
        tasks = [processes.recent(("version", str(number))) for number in range(AT_ONCE + WAITING)]
        try:
            assert processes.recent(("version", str(WAITING))) is tasks[WAITING]
            with pytest.raises(Denied, match="commands are waiting already"):
                processes.recent(("version",))
        finally:
            for task in tasks:
                task.cancel()

    asyncio.run(ask())
