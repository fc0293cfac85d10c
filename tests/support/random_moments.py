"""Runs hasteward at random moments while a cluster under write load goes through routine changes.

The lab runs in real time, so that the operator's and the kubelet's delays are realistic.
"""

from __future__ import annotations

import json
import random
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from fault_sweep.lab import Forks

from hasteward_lab.conformance import Hasteward
from hasteward_lab.lab import Lab
from hasteward_lab.state import LabError

CLUSTER = ("-e", "cnpg", "-c", "pg", "-n", "db")
COMMANDS = (("triage",), ("triage", "--deep"), ("repair", "--dry-run"))
HEALTHY = "Cluster in healthy state"
HIBERNATION = "cnpg.io/hibernation"
#: The acceptable exit codes of a triage or repair.
ACCEPTABLE_EXITS = {0, 20, 21}
#: timeouts in seconds, for a change and for a run
SETTLES_WITHIN = 300.0
ENDS_WITHIN = 300.0
#: Throttle clones to ten seconds or more, so that runs can observe one.
CLONE_RATE = {"lab.hasteward/clone-rate": "5M"}
BULK = "CREATE TABLE bulk AS SELECT repeat(md5(n::text), 30) AS t FROM generate_series(1, 60000) AS n"
#: A client that writes continuously in one session and reconnects when it is lost.
WRITER = r"""
while :; do
  psql -XAtq "host=pg-rw dbname=app user=app connect_timeout=2 tcp_user_timeout=2000" <<'SQL'
INSERT INTO written DEFAULT VALUES RETURNING 'ok ' || extract(epoch FROM clock_timestamp()) \watch 0.1
SQL
  echo "no $(date +%s.%N)"
  sleep 0.2
done
"""


@dataclass(frozen=True)
class Change:
    """A routine change: how to request it, and how to tell that it is over."""

    name: str
    ask: Callable[[Lab, random.Random], None]
    over: Callable[[Lab], bool]


@dataclass(frozen=True)
class Look:
    """One run of hasteward: when it ran, during which change, and its result."""

    during: str
    after: float
    command: tuple[str, ...]
    began: float
    ended: float
    code: int
    answer: dict[str, Any]
    stderr: str

    @property
    def report(self) -> dict[str, Any]:
        """The triage report: the result of `triage`, or the state that `repair` began with."""
        data = self.answer.get("data") or {}
        if "members" in data:
            return data
        return data.get("before") or {}

    def __str__(self) -> str:
        details = [error["message"] for error in self.answer.get("errors") or ()]
        details += [self.report.get("authorityReason", "")]
        details += [
            f"{row['member']} {row['health']}, {row['remediation']}: {row['reason']} {row['evidence']}"
            for row in self.report.get("members", ())
            if row["health"] != "healthy"
        ]
        details += [f"{row['summary']} -> {row['remedy']}" for row in self.report.get("diagnoses", ())]
        moment = f"{self.after:.1f} s into a {self.during}"
        duration = f"{self.ended - self.began:.1f} s"
        summary = " | ".join(detail for detail in details if detail)
        return f"{moment}: {' '.join(self.command)}: exit {self.code} after {duration}: {summary}"


@dataclass(frozen=True)
class Writes:
    """The timestamps of the client's successful and failed writes."""

    succeeded: tuple[float, ...]
    failed: tuple[float, ...]

    def all_failed(self, began: float, ended: float) -> bool:
        """Whether writes were attempted in the interval and all of them failed."""
        any_failed = any(began <= timestamp <= ended for timestamp in self.failed)
        any_succeeded = any(began <= timestamp <= ended for timestamp in self.succeeded)
        return any_failed and not any_succeeded


def faults(look: Look, writes: Writes) -> list[str]:
    """List what the run reported wrongly about a healthy cluster in transition."""
    data = look.answer.get("data") or {}
    codes = {error["code"] for error in look.answer.get("errors") or ()}
    remedies = [diagnosis["remedy"] for diagnosis in look.report.get("diagnoses", ())]
    steps = (data.get("plan") or {}).get("steps", ())
    problems = []
    if "gate.leader_not_primary" in codes or any("promote" in text for text in (*remedies, look.stderr)):
        problems.append("advises a promotion")
    if any(step["reversal"] != "read-only" for step in steps):
        problems.append("would treat: " + "; ".join(step["text"] for step in steps))
    if data.get("healthy") and writes.all_failed(look.began, look.ended):
        problems.append("says healthy while every write failed")
    if look.code not in ACCEPTABLE_EXITS:
        problems.append("fails")
    return problems


@dataclass
class Watched:
    """A cluster that goes through changes, and the runs made on it."""

    lab: Lab
    hasteward: Hasteward
    #: preforked runs start faster, so that more fit into a change
    forks: Forks
    rng: random.Random
    looks: list[Look] = field(default_factory=list)

    def begin(self) -> None:
        """Load data and start the writing client."""
        lab = self.lab
        lab.client.call("PATCH", lab.cluster_path, {"metadata": {"annotations": CLONE_RATE}})
        lab.psql(lab.primary, BULK)
        lab.psql(lab.primary, "CHECKPOINT")
        lab.psql(lab.primary, "CREATE TABLE written (n bigserial); ALTER TABLE written OWNER TO app", "app")
        secret = {"name": "pg-app", "key": "password"}
        container = {
            "name": "writer",
            "image": lab.pod(lab.primary)["spec"]["containers"][0]["image"],
            "command": ["sh", "-c", WRITER],
            "env": [{"name": "PGPASSWORD", "valueFrom": {"secretKeyRef": secret}}],
        }
        pod = {"metadata": {"name": "writer"}, "spec": {"containers": [container]}}
        lab.client.call("POST", f"/api/v1/namespaces/{lab.namespace}/pods", pod)
        lab.wait(lambda: bool(self.writes().succeeded), 60)

    def writes(self) -> Writes:
        """Return the client's writes so far, from its log."""
        succeeded = []
        failed = []
        for line in self.lab.chaos.log("writer").splitlines():
            match line.split():
                case ["ok", timestamp]:
                    succeeded.append(float(timestamp))
                case ["no", timestamp]:
                    failed.append(float(timestamp))
        return Writes(tuple(succeeded), tuple(failed))

    def through(self, change: Change, most: int) -> Iterator[Look]:
        """Request a change, and run up to `most` commands until it is over."""
        change.ask(self.lab, self.rng)
        begun = time.monotonic()
        for number in range(most):
            # Start the first run at a random moment, and later ones soon after, because each takes a while.
            time.sleep(self.rng.uniform(0, 3 if number else 15))
            if change.over(self.lab):
                return
            yield self.look(change.name, time.monotonic() - begun)

    def settles(self, change: Change) -> None:
        """Wait until a change is over; on timeout, LabError describes the cluster."""
        try:
            self.lab.wait(lambda: change.over(self.lab), SETTLES_WITHIN)
        except LabError as error:
            states = {pod["metadata"]["name"]: pod.get("status") for pod in self.lab.get("pods")}
            status = self.lab.cluster_object()["status"]
            raise LabError(
                f"{change.name}: {error}; after {len(self.looks)} looks: {status} {states}"
            ) from error

    def look(self, during: str, after: float) -> Look:
        """Run a random command, and record and return its result."""
        command = self.rng.choice(COMMANDS)
        folder = self.hasteward.folder
        argv = [*command, *CLUSTER, "--output", "json"]
        began = time.time()
        pid = self.forks.start(argv, self.hasteward.environment, folder, None)
        code = self.forks.wait(pid, ENDS_WITHIN)
        ended = time.time()
        answer = json.loads((folder / "out").read_text(encoding="utf-8") or "{}")
        stderr = (folder / "err").read_text(encoding="utf-8")
        self.looks.append(Look(during, after, command, began, ended, code, answer, stderr))
        return self.looks[-1]


def replicas(lab: Lab) -> list[str]:
    """Every instance but the primary."""
    status = lab.cluster_object()["status"]
    return [name for name in status["instanceNames"] if name != status["currentPrimary"]]


def settled(lab: Lab) -> bool:
    """Whether all instances that are asked for are ready and stream."""
    cluster = lab.cluster_object()
    status = cluster["status"]
    members = cluster["spec"]["instances"]
    counts = {status["instances"], status["readyInstances"], members}
    if status["phase"] != HEALTHY or len(counts) > 1 or status["currentPrimary"] != status["targetPrimary"]:
        return False
    try:
        streams = lab.psql(
            status["currentPrimary"], "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
        )
    except LabError:
        return False
    return int(streams) == members - 1


def _is_hibernated(lab: Lab) -> bool:
    conditions = lab.cluster_object()["status"]["conditions"]
    return any(condition["type"] == HIBERNATION and condition["status"] == "True" for condition in conditions)


def _clone(lab: Lab, rng: random.Random) -> None:
    path = f"/api/v1/namespaces/{lab.namespace}/pods/{rng.choice(replicas(lab))}"
    lab.client.call("PATCH", path, {"metadata": {"annotations": {"alpha.cnpg.io/unrecoverable": "true"}}})


def _scale(members: int) -> Callable[[Lab, random.Random], None]:
    return lambda lab, _rng: lab.client.call("PATCH", lab.cluster_path, {"spec": {"instances": members}})


def _fail_over(lab: Lab, rng: random.Random) -> None:
    """Delete the primary's pod or kill its server."""
    primary = lab.primary
    if rng.random() < 0.5:
        lab.delete_pod(primary, grace=0)
    else:
        lab.kill(primary)


#: Groups of changes. Each round shuffles the groups and keeps the order within them.
CHANGES = (
    (Change("clone", _clone, settled),),
    (Change("scale-up", _scale(4), settled), Change("scale-down", _scale(3), settled)),
    (Change("switchover", lambda lab, rng: lab.promote(rng.choice(replicas(lab))), settled),),
    (Change("failover", _fail_over, settled),),
    (Change("rolling restart", lambda lab, _rng: lab.restart(), settled),),
    (Change("restart in place", lambda lab, _rng: lab.restart(lab.primary), settled),),
    (
        Change("hibernation", lambda lab, _rng: lab.annotate(hibernation="on"), _is_hibernated),
        Change("waking", lambda lab, _rng: lab.annotate(hibernation="off"), settled),
    ),
)


def rounds(rng: random.Random) -> Iterator[Change]:
    """Yield changes forever."""
    while True:
        for group in rng.sample(CHANGES, len(CHANGES)):
            yield from group
