"""A machine with jobs, on fakes."""

from __future__ import annotations

import json
import platform
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from hasteward import ClusterRef, RunFailed
from hasteward.testing import VirtualClock

TOP = """\
engine = "toy"
namespace = "db"
backups_path = "/nowhere/store"
time_zone = "Europe/Berlin"
"""
BOTH = "[clusters.box]\n[clusters.crate]\n[jobs.backup]\n"
#: 13:00 in Berlin
NOON = datetime(2026, 1, 5, 12, tzinfo=UTC)
HOST = f"hasteward on {platform.node()}"


class Machine:
    """The command line on fakes, with a configuration file and a clock."""

    def __init__(self, cli: Any, folder: Path) -> None:
        self.cli, self.file, self.log = cli, folder / "config.toml", folder / "log"
        cli.machine.add(ClusterRef("toy", "db", "crate"))
        self.clock = VirtualClock(NOON)
        cli.clock = lambda: self.clock
        self.file.touch(0o600)
        self.log.touch()

    def configured(self, text: str) -> None:
        self.file.write_text(TOP + text)

    def __call__(self, *argv: str) -> Any:
        return self.cli(*argv, "--config", str(self.file))

    def due(self, **later: float) -> list[str]:
        """What the timer does so much later."""
        self.clock.sleep(timedelta(**later).total_seconds())
        jobs = self("run", "--due", "--output", "json").data["jobs"]
        return [f"{one['name']} {one['cluster']}" for one in jobs if one["answer"]]

    def breaks(self, *clusters: str, error: BaseException | None = None) -> None:
        """Let the dumps of these clusters fail. A triage records no context, and succeeds."""
        contexts = self.cli.toy.contexts
        contexts.clear()

        def trouble() -> None:
            if contexts and contexts.pop().reporter.plan.title.rpartition("/")[2] in clusters:
                raise error or RunFailed("the key broke", code="toy.key")

        self.cli.toy.trouble = trouble

    def hook(self, words: str, status: int = 0) -> str:
        return json.dumps(["sh", "-c", f"echo {words} >> {self.log}; exit {status}"])

    def logged(self) -> list[str]:
        return self.log.read_text().splitlines()
