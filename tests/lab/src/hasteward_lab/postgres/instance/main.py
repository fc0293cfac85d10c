"""The commands of `/controller/manager`."""

from __future__ import annotations

import sys
from pathlib import Path


def main() -> int:
    """Run the subcommand named on the command line, and return its exit status."""
    argv = sys.argv[1:]
    from . import archive, commands

    if argv[:1] == ["wal-archive"]:
        return commands.wal_archive(argv[1:])
    jobs = {"init": commands.init, "join": commands.join, "backup": archive.base_backup}
    if argv[:1] == ["instance"] and argv[1] in jobs:
        return jobs[argv[1]]()
    if argv[:2] == ["instance", "restore"]:
        from .recovery import restore

        return restore()
    if argv[:2] == ["instance", "run"]:
        from .manager import Manager
        from .settings import read

        Path("/proc/self/comm").write_text("manager")  # the real manager's process name
        return Manager(read()).run()
    sys.stderr.write(f"unknown command: {' '.join(argv)}\n")
    return 2
