"""Galera scenarios: writing marked rows, and determining the true state of each member."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.mariadb import hand
from hasteward_lab.state import LabError

if TYPE_CHECKING:
    from hasteward_lab.lab import Lab
    from hasteward_lab.scenarios.model import Expect, Member, Write

_SERVING = ("Synced", "Donor")
SCHEMA, TABLE = "lab", "ledger"
_CREATE_LEDGER = (
    f"CREATE DATABASE IF NOT EXISTS {SCHEMA}; USE {SCHEMA}; CREATE TABLE IF NOT EXISTS {TABLE} "
    "(id bigint AUTO_INCREMENT PRIMARY KEY, mark varchar(60) NOT NULL, n int NOT NULL)"
)
_MARKS = f"SELECT DISTINCT mark FROM {SCHEMA}.{TABLE} ORDER BY 1"  # noqa: S608 - trusted names


def write(lab: Lab, wanted: Write) -> None:
    """Commit rows under a mark."""
    rows = f"SELECT '{wanted.mark}', seq FROM seq_1_to_{wanted.rows}"  # noqa: S608 - the mark's pattern is checked
    lab.mariadb(wanted.pod, f"{_CREATE_LEDGER}; INSERT INTO {TABLE} (mark, n) {rows}")


def caught_up(lab: Lab, pod: str, up: str) -> bool:
    """Return whether `pod` has applied everything that the member `up` has committed."""
    follower = hand.wsrep(lab, pod)
    upstream = hand.wsrep(lab, up)
    return int(follower["last_committed"]) >= int(upstream["last_committed"])


@dataclass(frozen=True)
class Truth:
    """The true state of one member. `marks` is None if its data is unreadable."""

    server: str
    ready: bool
    wsrep: str
    marks: frozenset[str] | None


def member(lab: Lab, name: str) -> Truth:
    """Return a member's true state: by SQL if its server answers, else from a recovered copy of its files."""
    state = lab.chaos.server(name)
    if not state["there"]:
        return Truth("missing", ready=False, wsrep="", marks=_recovered_marks(lab, name))
    ready = is_ready(lab.pod(name))
    if state["frozen"] or not state["answers"]:
        server = "frozen" if state["frozen"] else "down"
        return Truth(server, ready, "", _recovered_marks(lab, name))
    return Truth("up", ready, hand.told(lab, name), _queried_marks(lab, name))


def differences(lab: Lab, expect: Expect) -> list[str]:
    """Return a line for each way in which the lab differs from the expectation."""
    members = {name: member(lab, name) for name in expect.members}
    assessments = {name: verdict(name, members) for name in members}
    mismatches = []
    for name, wanted in expect.members.items():
        mismatches += _compare(name, wanted, members[name], assessments[name])
    holders = holders_of(members)
    if holders != set(expect.newest):
        mismatches.append(
            f"all commits are on {sorted(holders) or 'nobody'}, not on {expect.newest or 'nobody'}"
        )
    return mismatches + _check_authority(expect, members, holders)


def holders_of(found: dict[str, Truth]) -> set[str]:
    """Return the members that have every commit that any readable member has."""
    readable = {name: truth.marks for name, truth in found.items() if truth.marks is not None}
    all_marks = frozenset[str]().union(*readable.values())
    return {name for name, marks in readable.items() if marks == all_marks}


def verdict(name: str, found: dict[str, Truth]) -> str:
    """Classify a member by the commits it holds and whether it serves."""
    truth = found[name]
    if truth.marks is None:
        return "unreadable"
    other_marks = [peer.marks for other, peer in found.items() if other != name and peer.marks is not None]
    all_marks = truth.marks.union(*other_marks)
    if truth.marks == all_marks:
        return "healthy" if truth.wsrep.startswith(_SERVING) else "stopped"
    if not truth.marks:
        return "empty"
    # It lacks commits: it is only behind if another member has a superset of its marks.
    has_superset = any(marks == all_marks or truth.marks < marks for marks in other_marks)
    return "behind" if has_superset else "diverged"


def _queried_marks(lab: Lab, name: str) -> frozenset[str] | None:
    """Read a member's marks by SQL, falling back to a recovered copy of its files; None if unreadable."""
    with contextlib.suppress(LabError):
        return frozenset(lab.mariadb(name, f"SET wsrep_dirty_reads=ON; {_MARKS}").splitlines())
    return _recovered_marks(lab, name)


def _recovered_marks(lab: Lab, name: str) -> frozenset[str] | None:
    """Read a member's marks from a recovered copy of its files; return None if they are unreadable."""
    try:
        return frozenset(hand.rows(lab, name, SCHEMA, TABLE, "mark"))
    except LabError:
        return None


def _compare(name: str, wanted: Member, truth: Truth, assessment: str) -> list[str]:
    """Return a line for each field that the scenario specifies and in which the member differs."""
    mismatches = []
    actual = {"server": truth.server, "ready": truth.ready, "wsrep": truth.wsrep, "verdict": assessment}
    for field in sorted(wanted.model_fields_set & set(actual)):
        expected = getattr(wanted, field)
        if expected != actual[field]:
            mismatches.append(f"{name}: {field} is {actual[field]!r}, not {expected!r}")
    if wanted.marks is not None:
        marks = "unreadable" if truth.marks is None else sorted(truth.marks)
        expected = wanted.marks if isinstance(wanted.marks, str) else sorted(wanted.marks)
        if marks != expected:
            mismatches.append(f"{name}: marks are {marks!r}, not {expected!r}")
    return mismatches


def _check_authority(expect: Expect, members: dict[str, Truth], holders: set[str]) -> list[str]:
    """Check the expected authority against the data, as a tool with full knowledge would judge it."""
    unreadable = [name for name, truth in members.items() if truth.marks is None]
    serving = {name for name, truth in members.items() if truth.wsrep.startswith(_SERVING)}
    fits = {
        "provable": bool(holders) and not unreadable and (not serving or bool(serving & holders)),
        "leader_not_primary": bool(holders) and bool(serving) and not serving & holders,
        "diverged": not holders,
        "undeterminable": bool(unreadable),
    }
    if fits[expect.authority]:
        return []
    evidence = f"all {sorted(holders)}, serving {sorted(serving)}, unread {unreadable}"
    return [f"authority cannot be {expect.authority}: {evidence}"]
