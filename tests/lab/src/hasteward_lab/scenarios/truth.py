"""Reads a lab's true state from its servers and files, and compares it with a scenario's expectation."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import conditions, galera
from hasteward_lab.scenarios.model import Expect, Member
from hasteward_lab.scenarios.run import LEDGER
from hasteward_lab.state import LabError

_MARKS = "SELECT DISTINCT mark::text FROM lab_ledger ORDER BY 1"
_PRIMARY_TIMELINE = "SELECT ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int"
_REPLICA_TIMELINE = (
    "SELECT coalesce((SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming'), "
    "greatest((SELECT timeline_id FROM pg_control_checkpoint()), "
    "(SELECT min_recovery_end_timeline FROM pg_control_recovery())))"
)


@dataclass(frozen=True)
class Truth:
    """The true state of one member. `marks` is None if its data is unreadable."""

    server: str
    role: str | None
    ready: bool
    streaming: bool
    timeline: int | None
    control_timeline: int | None
    marks: frozenset[str] | None


def member(lab: Lab, name: str) -> Truth:
    """Return a member's true state: by SQL if its server answers, else from a recovered copy of its files."""
    state = lab.chaos.server(name)
    if not state["there"]:
        return _offline_member(lab, name, "missing", _control_timeline(lab, name), ready=False)
    ready = conditions.is_ready(lab, name)
    control_timeline = _control_timeline(lab, name)
    if state["frozen"] or not state["answers"] or not _accepts_logins(lab, name):
        server = "frozen" if state["frozen"] else "down"
        return _offline_member(lab, name, server, control_timeline, ready=ready)
    is_replica = lab.psql(name, "SELECT pg_is_in_recovery()") == "t"
    timeline = int(lab.psql(name, _REPLICA_TIMELINE if is_replica else _PRIMARY_TIMELINE))
    return Truth(
        server="up",
        role="replica" if is_replica else "primary",
        ready=ready,
        streaming=is_replica and conditions.is_streaming(lab, name),
        timeline=timeline,
        control_timeline=control_timeline,
        marks=_queried_marks(lab, name),
    )


def _offline_member(lab: Lab, name: str, server: str, control_timeline: int | None, *, ready: bool) -> Truth:
    """Return the state of a member that cannot be queried, with the marks read from its files."""
    return Truth(
        server=server,
        role=None,
        ready=ready,
        streaming=False,
        timeline=control_timeline,
        control_timeline=control_timeline,
        marks=_recovered_marks(lab, name),
    )


def differences(lab: Lab, expect: Expect) -> list[str]:
    """Return a line for each way in which the lab differs from the expectation."""
    mismatches = (
        galera.differences(lab, expect) if lab.part == "mariadb" else _postgres_differences(lab, expect)
    )
    for fact in expect.facts:
        mismatch = conditions.proven(lab, fact)
        if mismatch:
            mismatches.append(f"{fact.claim}: {mismatch}")
    return mismatches


def _postgres_differences(lab: Lab, expect: Expect) -> list[str]:
    members = {name: member(lab, name) for name in expect.members}
    mismatches = []
    for name, wanted in expect.members.items():
        mismatches += _compare(name, wanted, members[name])
    mismatches += _check_newest(expect, members)
    return mismatches + _check_authority(expect, members, lab.primary)


def _accepts_logins(lab: Lab, name: str) -> bool:
    """Return whether a query succeeds. pg_isready also passes a server that refuses every login."""
    try:
        return lab.psql(name, "SELECT 1") == "1"
    except LabError:
        return False


def _control_timeline(lab: Lab, name: str) -> int | None:
    """Return the timeline of the latest checkpoint in pg_control, or None if that is unreadable."""
    try:
        return int(lab.chaos.control(name)["Latest checkpoint's TimeLineID"])
    except LabError:
        return None


def _queried_marks(lab: Lab, name: str) -> frozenset[str]:
    """Read the marks in a running member's ledger table; the set is empty if there is no such table."""
    has_ledger = lab.psql(name, f"SELECT to_regclass('{LEDGER}') IS NOT NULL") == "t"
    return frozenset(lab.psql(name, _MARKS).splitlines()) if has_ledger else frozenset()


def _recovered_marks(lab: Lab, name: str) -> frozenset[str] | None:
    """Read a member's marks from a recovered copy of its files; return None if they are unreadable."""
    if lab.chaos.server(name)["there"] and not any(lab.chaos.digests(name).values()):
        return frozenset()  # the PVC has no files: it is empty, not unreadable
    try:
        return frozenset(lab.chaos.replay(name, _MARKS))
    except LabError:
        return None


def _compare(name: str, wanted: Member, truth: Truth) -> list[str]:
    """Return a line for each field that the scenario specifies and in which the member differs."""
    mismatches = []
    for field in wanted.model_fields_set - {"marks"}:
        expected = getattr(wanted, field)
        actual = getattr(truth, field)
        if expected != actual:
            mismatches.append(f"{name}: {field} is {actual!r}, not {expected!r}")
    if wanted.marks is not None:
        marks = "unreadable" if truth.marks is None else sorted(truth.marks)
        expected = wanted.marks if isinstance(wanted.marks, str) else sorted(wanted.marks)
        if marks != expected:
            mismatches.append(f"{name}: marks are {marks!r}, not {expected!r}")
    return mismatches


def _holders(members: dict[str, Truth]) -> set[str]:
    """Return the members that have every commit that any readable member has."""
    readable = {name: truth.marks for name, truth in members.items() if truth.marks is not None}
    all_marks = frozenset[str]().union(*readable.values())
    return {name for name, marks in readable.items() if marks == all_marks}


def _check_newest(expect: Expect, members: dict[str, Truth]) -> list[str]:
    """Return a mismatch line unless exactly the members in `expect.newest` have all commits."""
    holders = _holders(members)
    if holders == set(expect.newest):
        return []
    return [f"all commits are on {sorted(holders) or 'nobody'}, not on {expect.newest or 'nobody'}"]


def _check_authority(expect: Expect, members: dict[str, Truth], primary: str) -> list[str]:
    """Check the expected authority against the data, as a tool with full knowledge would judge it."""
    holders = _holders(members)
    unread = [name for name, truth in members.items() if truth.marks is None and truth.server != "missing"]
    fits = {
        "provable": primary in holders and not unread,
        "leader_not_primary": bool(holders) and primary not in holders,
        "diverged": not holders,
        "undeterminable": bool(unread),
    }
    if fits[expect.authority]:
        return []
    return [
        f"authority cannot be {expect.authority}: primary {primary}, all {sorted(holders)}, unread {unread}"
    ]
