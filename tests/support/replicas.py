"""Several `hasteward serve --inside` processes on a lab, sharing one clock.

Run as a program, this module is one replica; its arguments are the clock file and those of `hasteward serve`.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from local_servers import free_port
from serving import NAMESPACE, JumpingClock, Site, metrics

from hasteward.app.world import World
from hasteward.cli.main import main


class Replicas:
    """Starts and stops replicas of the operator, which are identified by their metrics port."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._running: dict[int, subprocess.Popen[bytes]] = {}

    def start(self) -> None:
        """Start another replica."""
        port = free_port()
        folder = self._site.folder
        environment = os.environ | {"KUBECONFIG": str(self._site.lab.kubeconfig), "HOME": str(folder)}
        argv = [
            sys.executable,
            __file__,
            str(folder / "clock"),
            "--inside",
            "-A",
            "--job-namespace",
            NAMESPACE,
        ]
        argv += ["--metrics-port", str(port), "--health-port", str(free_port())]
        with (folder / f"{port}.log").open("wb") as log:
            self._running[port] = subprocess.Popen(argv, env=environment, stdout=log, stderr=log)

    def leader(self) -> int:
        """Return the leader's port, or 0 unless exactly one replica leads."""
        leading = []
        for port, process in self._running.items():
            assert process.poll() is None, self.logs()
            with suppress(OSError):
                if metrics(port).get("leader"):
                    leading.append(port)
        return leading[0] if len(leading) == 1 else 0

    def end_leader(self, by: signal.Signals) -> int:
        """Send a signal to the leader, and start a replica in its place. Returns its exit status."""
        port = self.leader()
        assert port, self.logs()
        self._running[port].send_signal(by)
        status = self._running.pop(port).wait(150)
        self.start()
        return status

    def logs(self) -> str:
        """The log tails of all replicas."""
        files = sorted(self._site.folder.glob("*.log"), key=lambda file: file.stat().st_mtime)
        return "\n".join(f"{file.name}: {file.read_text(errors='replace')[-3000:]}" for file in files)

    def end(self) -> None:
        """Kill all replicas."""
        for process in self._running.values():
            process.kill()
        for process in self._running.values():
            process.wait()


if __name__ == "__main__":
    clock = JumpingClock(Path(sys.argv[1]))
    sys.exit(main(["serve", *sys.argv[2:]], World(clock=lambda: clock)))
