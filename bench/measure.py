"""Run a command, and report what it took."""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from machine import metered

#: our command line, which notes at its end what its own process took
NOTED = """
import json, os, resource, sys
from hasteward.cli.main import main
try:
    status = main()
finally:
    used = resource.getrusage(resource.RUSAGE_SELF)
    peak = int(open("/proc/self/status").read().split("VmHWM:")[1].split()[0])
    child = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss
    with open(os.environ["BENCH_NOTE"], "w") as note:
        json.dump({"cpu": used.ru_utime + used.ru_stime, "kib": peak, "child_kib": child}, note)
sys.exit(status)
"""
#: the exit status of triage while replicas still replay, and of `get status` without a timer
NEEDS_ATTENTION = 20


@dataclass(frozen=True, slots=True)
class Taken:
    """What one run took. `cpu` and `processes` are the whole machine's; the rest is only for hasteward."""

    wall: float
    cpu: float
    processes: float
    #: of hasteward's own process
    own_cpu: float = 0
    mib: float = 0
    #: the memory of the largest program that it ran, which is usually restic
    child_mib: float = 0
    data: Mapping[str, Any] = field(default_factory=dict)


def run(argv: Sequence[str], **environment: str) -> Taken:
    """Run a program without showing its output. A failure ends the measurement."""
    with metered() as usage:
        done = subprocess.run(
            argv, check=False, env=os.environ | environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
        )
    if done.returncode:
        sys.exit(f"{' '.join(argv)}: exit status {done.returncode}\n{done.stderr.decode(errors='replace')}")
    return Taken(usage.wall, usage.cpu, usage.processes)


def pipe(line: str, **environment: str) -> Taken:
    """Run a pipe of which every part must succeed."""
    return run(["bash", "-c", f"set -o pipefail; {line}"], **environment)


def hasteward(*argv: str, **environment: str) -> Taken:
    """Run a command of ours. A failure ends the measurement."""
    with tempfile.NamedTemporaryFile("r", suffix=".json") as note:
        with metered() as usage:
            done = subprocess.run(
                [sys.executable, "-c", NOTED, *argv, "--output", "json"],
                check=False,
                env=os.environ | environment | {"BENCH_NOTE": note.name},
                capture_output=True,
                text=True,
            )
        if done.returncode not in {0, NEEDS_ATTENTION}:
            sys.exit(f"hasteward {' '.join(argv)}: exit status {done.returncode}\n{done.stderr}")
        noted = json.load(note)
    return Taken(
        usage.wall,
        usage.cpu,
        usage.processes,
        own_cpu=noted["cpu"],
        mib=noted["kib"] / 1024,
        child_mib=noted["child_kib"] / 1024,
        data=json.loads(done.stdout)["data"],
    )


def median(runs: Sequence[Taken]) -> Taken:
    """The median of each time and count, the highest memory, and the first run's `data`."""
    return Taken(
        wall=statistics.median(taken.wall for taken in runs),
        cpu=statistics.median(taken.cpu for taken in runs),
        processes=statistics.median(taken.processes for taken in runs),
        own_cpu=statistics.median(taken.own_cpu for taken in runs),
        mib=max(taken.mib for taken in runs),
        child_mib=max(taken.child_mib for taken in runs),
        data=runs[0].data,
    )
