"""What the whole machine spends while a command runs: servers, clients and restic together."""

from __future__ import annotations

import os
import socket
import struct
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

#: Quiet means that less than this share of one core is in use. An idle lab needs a part of that.
QUIET_CORES = 0.3
SAMPLE_SECONDS = 0.2
PATIENCE_SECONDS = 120
#: from linux/netlink.h, connector.h and cn_proc.h
NETLINK_CONNECTOR, NLMSG_DONE, CN_IDX_PROC, CN_VAL_PROC, PROC_CN_MCAST_LISTEN, PROC_EVENT_FORK = (
    11,
    3,
    1,
    1,
    1,
    1,
)
SUBSCRIPTION = struct.Struct("=IHHII IIIIHH I")
#: after the headers: the kind of the event, and for a fork the ids of the new thread and of its process
EVENT = struct.Struct("=36x I 20x II")


@dataclass(slots=True)
class Usage:
    """`processes` counts those that were started, without threads."""

    wall: float = 0
    cpu: float = 0
    processes: int = 0


def description() -> str:
    """The machine, in one line."""
    lines = Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
    models = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return f"{next(models, os.uname().machine)}, {os.cpu_count()} cores, {memory:.0f} GiB"


def cpu_seconds() -> float:
    """The time that all cores have worked since the machine started."""
    with Path("/proc/stat").open(encoding="ascii") as stat:
        user, nice, system, _idle, _iowait, irq, softirq = map(int, stat.readline().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


def wait_until_quiet() -> None:
    """Let the disks and servers finish the last run's work. Exit if something else keeps the cores busy."""
    os.sync()
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        before = cpu_seconds()
        time.sleep(SAMPLE_SECONDS)
        busy_cores = (cpu_seconds() - before) / SAMPLE_SECONDS
        if busy_cores < QUIET_CORES:
            return
        if time.monotonic() > deadline:
            sys.exit(f"other programs keep {busy_cores:.1f} cores busy: stop them, or measure with --busy")


@contextmanager
def metered() -> Iterator[Usage]:
    """Measure the block. The figures are complete when it has ended."""
    usage = Usage()
    with _counted_processes(usage):
        cpu_before, begun = cpu_seconds(), time.perf_counter()
        yield usage
        usage.wall = time.perf_counter() - begun
        usage.cpu = cpu_seconds() - cpu_before


@contextmanager
def _counted_processes(usage: Usage) -> Iterator[None]:
    """Count the kernel's reports of forks. The figure in /proc/stat would include restic's threads."""
    ended = threading.Event()

    def count(events: socket.socket) -> None:
        while True:
            try:
                kind, thread, process = EVENT.unpack_from(events.recv(256, socket.MSG_DONTWAIT))
            except BlockingIOError:
                if ended.is_set():
                    return
                ended.wait(0.01)
            else:
                usage.processes += kind == PROC_EVENT_FORK and thread == process

    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_CONNECTOR) as events:
        try:
            events.bind((0, CN_IDX_PROC))
        except PermissionError:
            sys.exit("counting processes needs root, or Linux 6.6 or newer")
        netlink_header = (SUBSCRIPTION.size, NLMSG_DONE, 0, 0, 0)
        connector_header = (CN_IDX_PROC, CN_VAL_PROC, 0, 0, 4, 0)
        events.send(SUBSCRIPTION.pack(*netlink_header, *connector_header, PROC_CN_MCAST_LISTEN))
        with ThreadPoolExecutor(1) as pool:
            counting = pool.submit(count, events)
            try:
                yield
            finally:
                ended.set()
            # raises if the kernel has dropped reports
            counting.result()
