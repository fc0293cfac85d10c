"""A machine with jobs, on fakes."""

from __future__ import annotations

import json
import platform
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from hasteward import ClusterRef, RunFailed
from hasteward.testing import VirtualClock

COMMON_SETTINGS = """\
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
        self.cli = cli
        self.file = folder / "config.toml"
        self.log = folder / "log"
        cli.machine.add(ClusterRef("toy", "db", "crate"))
        self.clock = VirtualClock(NOON)
        cli.clock = lambda: self.clock
        self.file.touch(0o600)
        self.log.touch()

    def configured(self, text: str) -> None:
        """Write the configuration file: the common settings, followed by `text`."""
        self.file.write_text(COMMON_SETTINGS + text)

    def __call__(self, *argv: str) -> Any:
        return self.cli(*argv, "--config", str(self.file))

    def due(self, **duration: float) -> list[str]:
        """Advance the clock, run the due jobs as the timer would, and return ``JOB CLUSTER`` for each run."""
        self.clock.sleep(timedelta(**duration).total_seconds())
        jobs = self("run", "--due", "--output", "json").data["jobs"]
        return [f"{job['name']} {job['cluster']}" for job in jobs if job["answer"]]

    def breaks(self, *clusters: str, error: BaseException | None = None) -> None:
        """Let the dumps of these clusters fail. A triage records no context, and succeeds."""
        contexts = self.cli.toy.contexts
        contexts.clear()

        def trouble() -> None:
            if not contexts:
                return
            title = contexts.pop().reporter.plan.title
            cluster = title.rpartition("/")[2]
            if cluster in clusters:
                raise error or RunFailed("the key broke", code="toy.key")

        self.cli.toy.trouble = trouble

    def hook(self, words: str, status: int = 0) -> str:
        """Return a command, as a TOML array, that appends `words` to the log and exits with `status`."""
        return json.dumps(["sh", "-c", f"echo {words} >> {self.log}; exit {status}"])

    def logged(self) -> list[str]:
        return self.log.read_text().splitlines()
