"""Findings about scheduled events that do not run. Pure.

None is critical: the data is safe, and a repair that has copied a member has still succeeded.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from hasteward import ClusterRef, Diagnosis, Hint, Severity, TriageReport, counted
from hasteward_galera.analyse.events import EventFault, find_idle_events
from hasteward_galera.diagnose.commands import sql_command
from hasteward_galera.facts.events import ScheduledEvent, ServerEvents
from hasteward_sql.mysql import account, batches, identifier, qualified

_EXPLANATIONS = {
    EventFault.NO_HOLDER: (
        "SLAVESIDE_DISABLED on all members, as after a full copy to the member that ran the event",
        "such a copy also erases DISABLED: for an event that is to stay off, replace ENABLE with DISABLE",
    ),
    EventFault.HELD_BY_REPLICA: (
        "ENABLED only on a replica, as after a failover; writes there fail, or never reach the primary",
    ),
    EventFault.HOLDER_NOT_SCHEDULING: ("ENABLED only where event_scheduler is off",),
    EventFault.NO_SCHEDULER: ("event_scheduler is off on all members",),
}
_NAMES_SHOWN = 5
#: names that any terminal, shell and character set passes unchanged
_PLAIN = re.compile(r"[\w.@%-]+", re.ASCII)


def with_event_findings(
    report: TriageReport, servers: Mapping[str, ServerEvents], *, galera: bool
) -> TriageReport:
    """Add a finding for each reason why events do not run."""
    idle = find_idle_events(servers, report.primaries[0], galera=galera)
    finding_id = "galera-events-idle" if galera else "replication-events-idle"
    findings = []
    for fault, events in idle.by_fault.items():
        severity = Severity.INFO if fault is EventFault.NO_SCHEDULER else Severity.WARNING
        remedy = _remedy(report.cluster, idle.member, servers[idle.member], events)
        findings.append(
            Diagnosis(finding_id, severity, _summary(fault, events), _EXPLANATIONS[fault], remedy)
        )
    return replace(report, diagnoses=(*report.diagnoses, *findings))


def _summary(fault: EventFault, events: Sequence[ScheduledEvent]) -> str:
    """Return the finding's one-line summary, which names the first few events that do not run."""
    names = ", ".join(_display_name(event) for event in events[:_NAMES_SHOWN])
    if len(events) > _NAMES_SHOWN:
        names += f" and {len(events) - _NAMES_SHOWN} more"
    subject = "the primary does not run" if fault is EventFault.HELD_BY_REPLICA else "no member runs"
    return f"{subject} {counted(len(events), 'scheduled event')}: {names}"


def _display_name(event: ScheduledEvent) -> str:
    """Return ``schema.name``, escaped if it has characters that cannot be printed."""
    name = f"{event.schema}.{event.name}"
    return name if name.isprintable() else repr(name)


def _remedy(cluster: ClusterRef, member: str, server: ServerEvents, events: Sequence[ScheduledEvent]) -> str:
    """Return the commands that enable the events on `member`, and its scheduler if that is off."""
    statements = [_enable_statement(event) for event in events if event.status != "ENABLED"]
    lines = []
    if server.scheduler != "ON":
        statements.append("SET GLOBAL event_scheduler=ON")
        lines.append("to outlast a restart, event_scheduler=ON also belongs in spec.myCnf of the MariaDB")
    commands = [sql_command(cluster, member, "; ".join(batch)) for batch in batches(statements)]
    return Hint.of_lines([*lines, *commands])


def _enable_statement(event: ScheduledEvent) -> str:
    """Return the SQL that enables an event and changes nothing else.

    ALTER EVENT takes the definer, the character set and the collation from the session. Left to that, the
    event would run as root, and the strings in its body could change their meaning.
    """
    user, _, host = event.definer.rpartition("@")
    session = (
        f"SET character_set_client={identifier(event.charset)},"
        f"collation_connection={identifier(event.collation)}"
    )
    alter = f"ALTER DEFINER={account(user, host or None)} EVENT {qualified(event.schema, event.name)}"
    if _PLAIN.fullmatch(event.definer + event.schema + event.name):
        return f"{session}; {alter} ENABLE"
    # Unusual names are sent as hex, so that no terminal, shell or character set can alter them.
    return f"{session}; EXECUTE IMMEDIATE CONCAT(_utf8mb4 0x{alter.encode().hex()},' ENABLE')"
