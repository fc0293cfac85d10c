"""Finds running members that have lost the files of a database. Pure.

Such a server answers, streams and is ready, so the operator may promote it. Its replicas then lose the
database too when they are rewound or cloned.
"""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import ClusterRef, Diagnosis, Hint, Severity, Suggestion, kubectl, with_flags
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.members import server_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import Evidence
from hasteward_cnpg.facts.names import ordinal_of


def findings(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> Iterator[Diagnosis]:
    """Yield a finding for each member whose server lists a database that has no files."""
    servers = {member.name: server for member in evidence.members if (server := server_of(member))}
    whole = [name for name, server in servers.items() if not server.lost_databases]
    for name, server in servers.items():
        if not server.lost_databases:
            continue
        summary = f"{name} has lost the files of database {', '.join(server.lost_databases)}"
        observations = ("logins to that database fail there, although its pod is ready",)
        remedy = _remedy(cluster, name, analysis.primary, whole)
        yield Diagnosis("cnpg-database-lost", Severity.CRITICAL, summary, observations, remedy, name)


def _remedy(cluster: ClusterRef, name: str, primary: str, whole: list[str]) -> str:
    """Return the command that gets the database back on member `name` from the `whole` members."""
    if primary in whole:
        reseed = with_flags(commands.repair(cluster, ordinal_of(name)), force=True)
        return Hint(f"clone {name} from {primary}, which gives up nothing that {primary} has: ", reseed)
    if name != primary:
        return ""  # the primary comes first
    if not whole:
        return Hint("restore the database from a backup: ", Suggestion("get backups", cluster.flags))
    return Hint(
        Suggestion("capture", cluster.flags),
        f"\nthen switch over to {whole[0]}, which has the files: ",
        kubectl(f"cnpg promote {cluster.name} {whole[0]} -n {cluster.namespace}"),
    )
