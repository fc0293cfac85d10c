"""Helpers for repairs on real servers: the command line, writing clients and final checks."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hasteward_lab.api.auth import bootstrap
from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.rights import compare
from hasteward_lab.state import LabError

CLUSTER = ("-e", "cnpg", "-c", "pg", "-n", "db")
PAUSE = "cnpg.io/reconciliationLoop"
FENCES = "cnpg.io/fencedInstances"
SETTLES_WITHIN = 90.0


@dataclass
class Writer:
    """A client that commits continuously and records the acknowledged writes."""

    lab: Lab
    primary: str = "pg-1"
    acknowledged: list[int] = field(default_factory=list)
    _stop: threading.Event = field(default_factory=threading.Event)

    def write(self) -> None:
        for number in range(1, 100_000):
            if self._stop.wait(0.1):
                return
            try:
                self.lab.psql(self.primary, f"INSERT INTO acknowledged VALUES ({number})")  # noqa: S608  a number
            except LabError:
                continue
            self.acknowledged.append(number)

    @contextmanager
    def at_work(self) -> Iterator[None]:
        self.lab.psql(self.primary, "DROP TABLE IF EXISTS acknowledged; CREATE TABLE acknowledged (n int)")
        thread = threading.Thread(target=self.write)
        thread.start()
        try:
            yield
        finally:
            self._stop.set()
            thread.join()


@dataclass
class Tool:
    """Runs hasteward without asserting its exit code."""

    hasteward: Hasteward

    @property
    def environment(self) -> dict[str, str]:
        return self.hasteward.environment

    def __call__(self, *argv: str) -> tuple[int, dict[str, Any]]:
        done = self.hasteward(*argv, "--output", "json")
        envelope: dict[str, Any] = json.loads(done.stdout or "{}")
        return done.returncode, envelope | {"said": done.stderr}


def tool(lab: Lab, folder: Path, role: str = "admin") -> Tool:
    made = Tool(Hasteward.on(lab, folder, context=role))
    cheap_repository(made.hasteward.repository)
    return made


def unused(lab: Lab) -> set[str]:
    """The permissions of the shipped repair role that were never used."""
    return {str(right) for right in compare(lab.audit(), bootstrap.manifests(), "repair").not_used}


def settle(hasteward: Tool, *flags: str) -> None:
    """Wait until a repair would act; a member that has just started gets a grace period."""
    deadline = time.monotonic() + SETTLES_WITHIN
    while True:
        _, answer = hasteward("repair", *CLUSTER, "--dry-run", *flags)
        # Standard error also tells of the pause in which triage looks a second time.
        if "waiting for" not in json.dumps(answer | {"said": ""}):
            return
        assert time.monotonic() < deadline, answer
        time.sleep(3)


def kill_at(
    hasteward: Tool, argv: tuple[str, ...], strikes: Callable[[str], bool], delay: float = 0.0
) -> tuple[int, list[str]]:
    """Send SIGKILL a delay after an output line matches `strikes`; returns the exit code and output."""
    process = subprocess.Popen(
        [sys.executable, "-m", "hasteward.cli.main", *argv],
        env=hasteward.environment,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    )
    assert process.stderr is not None
    said = []
    for line in process.stderr:
        said.append(line)
        if strikes(line):
            time.sleep(delay)
            process.kill()
            break
    process.stderr.close()
    return process.wait(), said


def of(act: str) -> Callable[[str], bool]:
    """A predicate for the output line that announces an act."""
    return lambda line: line.startswith(f"heal: {act}")


def update_status(lab: Lab, **fields: str) -> None:
    """Stand in for an idle operator. No repair starts while the status lists a member as healthy that has
    been down for half a minute, and any may still stop.
    """
    status = {"instancesStatus": {"healthy": []}, **fields}
    lab.client.call("PATCH", f"{lab.cluster_path}/status", {"status": status})


@contextmanager
def operator_returns(lab: Lab, *, late: bool) -> Iterator[None]:
    """The network heals and the operator comes back: at once, or `late`, once reconciliation is paused."""
    over = threading.Event()

    def come_back() -> None:
        while late and not over.wait(0.1):
            if (lab.cluster_object()["metadata"].get("annotations") or {}).get(PAUSE):
                break
        lab.chaos.heal()
        lab.operator_up()

    thread = threading.Thread(target=come_back)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def picture(lab: Lab) -> dict[str, Any]:
    """What a repair must not change: annotations, the spec, and the related objects."""
    body = lab.cluster_object()
    kinds = ("configmaps", "secrets", "services", "persistentvolumeclaims")
    held = {plural: sorted(row["metadata"]["name"] for row in lab.get(plural)) for plural in kinds}
    # The API server defaults logLevel on any write.
    spec = {key: value for key, value in body["spec"].items() if key != "logLevel"}
    annotations = body["metadata"].get("annotations") or {}
    # The operator's own fences go with the PVCs of the diverged replicas.
    diverged = sorted(body["status"].get("divergedInstances", ()))
    if diverged and annotations.get(FENCES) == json.dumps(diverged):
        del annotations[FENCES]
    return held | {"annotations": annotations, "spec": spec}


def captured_rows(hasteward: Tool, ordinal: int, folder: Path) -> dict[str, int]:
    """Count the acknowledged rows by mark in the export of a member's captured files."""
    path = folder / f"{ordinal}.sql"
    code, answer = hasteward("export", *CLUSTER, "-i", str(ordinal), "-o", str(path))
    assert code == 0, answer["said"]
    rows = re.findall(r"^([a-z0-9-]+)\t\d+\tx$", path.read_text(encoding="utf-8"), re.MULTILINE)
    return dict(Counter(rows))


def files(lab: Lab, member: str) -> str:
    script = "ls -d /var/lib/postgresql/*/*hasteward* /var/lib/postgresql/*/*/*hasteward* 2>/dev/null; true"
    return lab.exec(member, ["sh", "-c", script]).stdout.decode().strip()


def everything_is_well(lab: Lab, ledger: list[int], primary: str = "pg-1") -> None:
    members = sorted(str(name) for name in lab.cluster_object()["status"]["instanceNames"])
    replicas = [member for member in members if member != primary]
    assert sorted(lab.pods) == members
    assert len(members) == lab.cluster_object()["spec"]["instances"]
    lab.psql(primary, "DROP TABLE IF EXISTS arrives; CREATE TABLE arrives AS SELECT 1 AS n")
    streams = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
    lab.wait(lambda: lab.psql(primary, streams) == str(len(replicas)), 30)
    position = lab.psql(primary, "SELECT pg_current_wal_lsn()")
    for member in replicas:
        caught = f"SELECT pg_last_wal_replay_lsn() >= '{position}'"
        lab.wait(lambda name=member, sql=caught: lab.psql(name, sql) == "t", 30)  # type: ignore[misc]
    received = "SELECT received_tli FROM pg_stat_wal_receiver"
    timeline = lab.psql(primary, "SELECT timeline_id FROM pg_control_checkpoint()")
    assert {lab.psql(member, received) for member in replicas} == {timeline}
    for member in members:
        assert lab.psql(member, "SELECT n FROM arrives") == "1"
        held = lab.psql(member, "SELECT coalesce(json_agg(n), '[]') FROM acknowledged")
        assert sorted(set(ledger) - set(json.loads(held))) == [], member
        assert files(lab, member) == ""


def _returns(lab: Lab, over: threading.Event, *, after_helper: bool) -> None:
    """Heal the network and start the operator once the repair has begun and it is safe.

    With `after_helper`, wait until the member's pod is gone; until then a former primary rewinds itself, even
    if it is fenced.
    """
    while not over.is_set():
        journal = [row for row in lab.get("configmaps") if row["metadata"]["name"] == "hasteward-cnpg-pg"]
        annotations = lab.cluster_object()["metadata"].get("annotations") or {}
        acts = journal[0]["data"]["journal"] if journal else ""
        if after_helper and '"kind": "helper"' in acts:
            if any(row["metadata"]["name"].startswith("hasteward-heal-") for row in lab.get("pods")):
                break
        elif acts and ('"kind": "pause"' not in acts or annotations.get(PAUSE)):
            break
        time.sleep(0.1)
    lab.chaos.heal()
    lab.operator_up()


@contextmanager
def returning(lab: Lab, *, after_helper: bool = False) -> Iterator[None]:
    update_status(lab)
    over = threading.Event()
    back = threading.Thread(target=_returns, args=(lab, over), kwargs={"after_helper": after_helper})
    back.start()
    try:
        yield
    finally:
        over.set()
        back.join()
