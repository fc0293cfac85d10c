"""Reads the scheduled events of all members."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from hasteward import Answer, Authority, EngineContext, Health, Known, TriageReport, attempt
from hasteward_galera.analyse.components import server_of
from hasteward_galera.collect.login import password
from hasteward_galera.collect.triage import ask
from hasteward_galera.evidence import ClusterFacts, Evidence
from hasteward_galera.facts.events import EVENTS_QUERY, ServerEvents, parse_events
from hasteward_galera.facts.shell import query_argv
from hasteward_galera.resources import CONFIG, DATA


def collect_events(
    context: EngineContext, facts: ClusterFacts, report: TriageReport
) -> dict[str, ServerEvents] | None:
    """Return the scheduled events by member, or None if any member was not read: an event may run there.

    A cluster with more serious faults or without events is not queried, so that its triage takes no longer.
    The result is None then, too.
    """
    assessments = report.assessments[: facts.replicas]
    all_serve = all(assessment.health in {Health.HEALTHY, Health.LAGGING} for assessment in assessments)
    names = [assessment.member for assessment in assessments]
    has_primary = any(primary in names for primary in report.primaries)
    if not all_serve or not has_primary:
        return None
    if facts.galera and (report.authority is Authority.DIVERGED or not _has_events(report)):
        return None
    secret = password(context, report.cluster, facts)
    answers = ask(context, report.cluster, names, secret, query_argv(DATA, CONFIG, EVENTS_QUERY))
    events_by_member = {}
    for name, answer in answers.items():
        if not isinstance(answer, Known):
            return None
        events = attempt(f"the events of {name}", partial(_parse_events_output, answer.value))
        if not isinstance(events, Known):
            return None
        events_by_member[name] = events.value
    return events_by_member


def _has_events(report: TriageReport) -> bool:
    """Return whether any server that answered the triage has scheduled events."""
    servers = [server_of(member) for member in report.evidence_as(Evidence).members]
    return any(server.has_events for server in servers if server is not None)


def _parse_events_output(parts: Mapping[str, Answer]) -> ServerEvents:
    return parse_events(parts["status"])
