"""Nobody else can take a port between `free_port` and the start of its server."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from hasteward_lab.ports import free_port


def test_no_port_is_given_twice_in_one_process_or_in_two() -> None:
    ours = [free_port() for _ in range(30)]
    program = "from hasteward_lab.ports import free_port; print(*(free_port() for _ in range(30)))"
    theirs = map(int, subprocess.check_output([sys.executable, "-c", program]).split())
    assert len({*ours, *theirs}) == 60


def test_outgoing_connections_take_other_ports() -> None:
    ephemeral = Path("/proc/sys/net/ipv4/ip_local_port_range").read_text(encoding="ascii")
    first, last = map(int, ephemeral.split())
    assert not first <= free_port() <= last
