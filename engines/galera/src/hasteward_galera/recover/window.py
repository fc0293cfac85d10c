"""The period that can be recovered, for ``doctor``, ``triage`` and ``get status``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from hasteward import ClusterRef, EngineContext, RecoveryOptions, RecoveryWindow, Suggestion, Untried, short
from hasteward_galera.analyse.replication_primary import named_primary
from hasteward_galera.collect.clusters import member_pods
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.scratch_pod import describe_scratch_pod
from hasteward_galera.facts.objects import name_of, parse_pod
from hasteward_galera.recover.member_order import members_with_bases
from hasteward_galera.recover.members import LogMembers
from hasteward_galera.recover.settings import missing_settings, naming_settings
from hasteward_galera.resources import pod_of
from hasteward_sql import mysql
from hasteward_sql.mysql import choose_site, list_logs


def window(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> RecoveryWindow | None:
    """Return the period that the log of the chain's member covers, or else that of the newest backup's."""
    # A triage reports the state of this moment, and must not be held up by a transfer.
    members = LogMembers(context, cluster, waits=False)
    _require_logging(short(context), members)
    member = members.connect(next(members_with_bases(options)))
    site = choose_site(context, options, partial(describe_scratch_pod, context, cluster, options.scratch))
    with naming_settings(context, member.server):
        found = mysql.window(context, cluster, member.server, options, member=member.name, site=site)
    if found is None or options.monitoring or not members.facts.galera:
        return found
    notes = found.notes
    if missing := missing_settings(context, member.server):
        notes += (f"spec.myCnf should also have {', '.join(missing)}",)
    return replace(found, notes=notes)


def _require_logging(context: EngineContext, members: LogMembers) -> None:
    """Raise Refused unless the cluster logs all writes. Most have no log, so only one member is asked."""
    cluster, facts = members.cluster, members.facts
    password = require_password(context, cluster, facts)
    wanted = members.names if facts.galera else [named_primary(cluster, facts)]
    ready = [name_of(pod) for pod in member_pods(context, cluster) if parse_pod(pod).ready]
    name = next((name for name in wanted if name in ready), None)
    if name is None:
        raise Untried("no member is ready to be asked", hint=Suggestion("triage", cluster.flags))
    server = mysql.connect(context, pod_of(cluster, name), user="root", password=password)
    with naming_settings(context, server):
        list_logs(context, server)
