"""Tests of `triage`: it changes nothing, and a failed read never becomes a fact."""

from __future__ import annotations

import errno
import itertools
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NoReturn

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.report import Authority, Health, TriageReport
from hasteward_testing.conformance.base import (
    HEALTHY,
    Attempt,
    Conformance,
    failed_calls,
    lost_streams,
)
from hasteward_testing.faults import away
from hasteward_testing.recording import RecordedProgram
from hasteward_testing.world import World


class TriageConformance(Conformance):
    """The hook `triage`."""

    def test_a_healthy_cluster_is_called_healthy(self) -> None:
        """Without this test, an engine that never reports a healthy cluster would pass all others."""
        engine = self.addressed(Capability.TRIAGE)
        world = self.world()

        report = world.triage(engine)

        assert report.cluster == world.cluster
        assert report.healthy, report

    def test_what_is_wrong_is_seen(self) -> None:
        """None of `states` is reported as healthy; there must be at least one."""
        engine = self.addressed(Capability.TRIAGE)

        assert self.states, "name at least one sick state in `states`, and make it in world()"
        assert [state for state in self.states if self.world(state).triage(engine).healthy] == []

    def test_triage_changes_nothing(self) -> None:
        """Triage writes no object and no data, and takes no Lease."""
        engine = self.addressed(Capability.TRIAGE)
        for state in (HEALTHY, *self.states):
            world = self.world(state)
            before = world.picture()

            world.triage(engine)

            assert world.picture() == before, state
            assert world.kubernetes.writes == [], state

    def test_the_same_evidence_gives_the_same_report(self) -> None:
        """Triage is deterministic, so that scripts can compare two reports.

        Real servers differ in their ports, and in the times that their clients print. So the whole report is
        compared with a world that gets the first one's options and answers, and the verdict with any other.
        """
        engine = self.addressed(Capability.TRIAGE)
        for state in (HEALTHY, *self.states):
            first = self.world(state)
            recording = first.streams.program = RecordedProgram(first.streams.program)
            report = first.triage(engine)
            twin = self.world(state)
            twin.options = first.options
            twin.streams.program = recording.replay
            if twin.host and first.host:
                twin.host.place = first.host.place

            assert twin.triage(engine) == report, state
            assert _verdict(self.world(state).triage(engine)) == _verdict(report), state

    def test_a_cluster_that_does_not_exist_is_bad_input(self) -> None:
        """A cluster that does not exist is not reported as down. On a host, where the user chooses the name,
        that is a cluster whose ``--via`` cannot be started.
        """
        engine = self.addressed(Capability.TRIAGE)
        world = self.world()
        if world.host is not None:
            world.host.program = _cannot_be_started
            with suppress(HastewardError):
                assessments = world.triage(engine).assessments
                assert {assessment.health for assessment in assessments} <= {Health.UNDETERMINABLE}
            return
        world.cluster = replace(world.cluster, name="there-is-no-such-cluster")

        with pytest.raises(InvalidInput):
            world.triage(engine)

    def test_with_nothing_to_read_nothing_is_healthy(self) -> None:
        """If the API server does not answer, the cluster is not reported as healthy."""
        engine = self.addressed(Capability.TRIAGE)
        world = self.world()

        def silent(call: str) -> None:
            raise away(call)

        world.on_call = silent
        try:
            report = world.triage(engine)
        except HastewardError:
            return
        assert not report.healthy

    def test_no_read_that_fails_makes_the_verdict_bolder(self) -> None:
        """Every read fails once in every way. The report then says the same as with all evidence, or that it
        cannot be determined; and never that a member is illegible, which a person could override.
        """
        engine = self.addressed(Capability.TRIAGE)
        problems: list[str] = []
        for state in (HEALTHY, *self.states):
            full_report = self.world(state).triage(engine)
            make = partial(self.world, state)
            act = partial(World.triage, engine=engine)
            calls = failed_calls(make, act, self.stride)
            streams = lost_streams(make, act, self.stride)
            for attempt in itertools.chain(calls, streams):
                problems += [
                    f"{state}, {attempt.fault}: {claim}" for claim in _unfounded_claims(attempt, full_report)
                ]

        assert problems == []


def _verdict(report: TriageReport) -> object:
    """Return what a report decides, without the texts that may quote a server."""
    members = [
        (member.member, member.role, member.health, member.remediation) for member in report.assessments
    ]
    diagnoses = [(diagnosis.id, diagnosis.severity) for diagnosis in report.diagnoses]
    return report.authority, members, diagnoses, report.newest, report.primaries, report.donors


def _cannot_be_started(*_command: object) -> NoReturn:
    raise FileNotFoundError(errno.ENOENT, "not found", "no-such-program")


def _unfounded_claims(attempt: Attempt, full: TriageReport) -> list[str]:
    """List what a triage with a failed read claims beyond `full`, the report from all evidence.

    Missing evidence may only turn a statement into "cannot be determined". Anything else would be a guess.
    """
    if attempt.error is not None:
        return [attempt.wrong_end] if attempt.wrong_end else []
    report: TriageReport = attempt.result
    claims = [
        f"{assessment.member} {assessment.health}"
        for assessment in report.assessments
        if assessment.health not in {Health.UNDETERMINABLE, _health_of(full, assessment.member)}
    ]
    if report.authority not in {Authority.UNDETERMINABLE, full.authority}:
        claims.append(str(report.authority))
    # "Illegible" is only for files that were read but not understood.
    if report.illegible and (report.illegible, _members_lacking_evidence(report)) != (
        full.illegible,
        _members_lacking_evidence(full),
    ):
        claims.append("a read that failed is called illegible, so --force would override it")
    if report.healthy and not full.healthy:
        claims.append("healthy")
    if report.authority is full.authority and len(report.assessments) < len(full.assessments):
        claims.append("a member is missing and the verdict stands")
    return claims


def _members_lacking_evidence(report: TriageReport) -> list[str]:
    return [assessment.member for assessment in report.assessments if assessment.missing]


def _health_of(report: TriageReport, member: str) -> Health | None:
    for assessment in report.assessments:
        if assessment.member == member:
            return assessment.health
    return None
