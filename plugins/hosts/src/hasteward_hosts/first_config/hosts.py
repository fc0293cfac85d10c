"""Find the hosts whose backups a repository holds."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from hasteward.app.output.document import Result
from hasteward.domain.backups.history import by_cluster, retirements
from hasteward.domain.backups.naming import name_of
from hasteward.domain.errors import InvalidInput
from hasteward.domain.hosts.machine import is_of_machine, machine_label
from hasteward.domain.hosts.prefix import host_name
from hasteward.domain.recovery.backup_choice import namesake_of
from hasteward.domain.recovery.request import Holdings
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import cluster_of, log_chains
from hasteward.domain.snapshots.tags import tag_text
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import some_of
from hasteward_commands.fleet.rules import unretired


@dataclass(frozen=True, slots=True)
class HostData(Result):
    """A machine that has made backups of these `clusters`. Their backups or saved logs reach to `last`."""

    name: str
    clusters: tuple[str, ...]
    last: str

    def __str__(self) -> str:
        return f"{self.name}: {some_of(self.clusters)} (until {self.last[:16].replace('T', ' ')} UTC)"


@dataclass(frozen=True, slots=True)
class BackedUpHost:
    """A machine, with a list of backups for each of its clusters. Each list's first is the one to restore."""

    name: str
    clusters: Sequence[Sequence[SnapshotEntry]]
    #: the clusters that another host backs up now, each with that host's name
    moved: Mapping[str, str]
    #: all that the repository has
    holdings: Holdings
    #: the hosts that have backed up its clusters before it
    replaces: Collection[str] = ()

    @property
    def data(self) -> HostData:
        """The host's summary for the command's result: its clusters, and the time of its newest data."""
        own = {cluster_of(backups[0].snapshot) for backups in self.clusters}
        times = [entry.snapshot.time for backups in self.clusters for entry in backups]
        last = max(times + [chain.until for chain in self.holdings.chains if chain.cluster in own])
        names = sorted(backups[0].snapshot.tags.cluster for backups in self.clusters)
        return HostData(self.name, tuple(names), f"{last:%Y-%m-%dT%H:%M:%SZ}")


def hosts_in(snapshots: Sequence[Snapshot], kubernetes_only: Collection[str]) -> list[BackedUpHost]:
    """Group the usable backups by host. A cluster belongs to the host that backed it up last.

    It stays with its host while another has only saved it empty or much smaller, as a restore needs the data.
    Retired clusters are left out. So are the backups of policies and of the engines in `kubernetes_only`,
    because pods are not hosts.
    """
    clusters: dict[str, list[SnapshotEntry]] = defaultdict(list)
    holdings = Holdings(entries(snapshots), log_chains(snapshots))
    # a job's backups come first: one by hand may be of a part, or from another machine
    for entry in sorted(holdings.entries, key=lambda entry: not entry.snapshot.tags.schedule_name):
        tags = entry.snapshot.tags
        usable = entry.proven and tags.type == SnapshotType.BACKUP and not entry.damaged
        if usable and tags.engine not in kubernetes_only and tags.schedule_name != "policy":
            clusters[name_of(entry.snapshot)].append(entry)
    hosts: dict[str, list[list[SnapshotEntry]]] = defaultdict(list)
    moved: dict[str, dict[str, str]] = defaultdict(dict)
    replaces: dict[str, set[str]] = defaultdict(set)
    retired = retirements(snapshots)
    for name, backups in clusters.items():
        active = unretired(backups, retired.get(name, {}))
        machines = _by_machine([entry for entry in active if not entry.predecessor])
        names = [machine[0].snapshot.tags.host for machine in machines]
        for current in machines:
            newest = current[0].snapshot
            last, *earlier = dict.fromkeys(_host_of(entry.snapshot) for entry in current)
            if names.count(newest.tags.host) > 1:
                last += f".{machine_label(newest.identifiers)}"
            hosts[last].append(current)
            replaces[last].update(earlier)
            for host in earlier:
                moved[host][newest.tags.cluster] = last
            successor = active[0]
            own_ids = {entry.snapshot.id for entry in current}
            is_continued = successor.predecessor is not None and successor.predecessor.id in own_ids
            if is_continued and successor.snapshot.tags.host != newest.tags.host:
                moved[last][newest.tags.cluster] = _host_of(successor.snapshot)
    return [BackedUpHost(name, hosts[name], moved[name], holdings, replaces[name]) for name in sorted(hosts)]


def _host_of(backup: Snapshot) -> str:
    """Return the host that made a backup. Without its tag that is the namespace, by default its name."""
    return tag_text(backup.tags.host) or backup.tags.namespace


def _by_machine(backups: list[SnapshotEntry]) -> list[list[SnapshotEntry]]:
    """Split the backups under one name if they are of machines that only share their short name."""
    if not has_rival_machines(backups):
        return [backups] if backups else []
    newest_first = sorted(backups, key=lambda entry: entry.position, reverse=True)
    machines = [{entry.snapshot.id for entry in machine} for machine in by_cluster(newest_first)]
    return [[entry for entry in backups if entry.snapshot.id in ids] for ids in machines]


def has_rival_machines(backups: Sequence[SnapshotEntry]) -> bool:
    """Return whether `backups`, which have one name, are of several machines that exist side by side."""
    of_machines = [entry for entry in backups if is_of_machine(entry.snapshot.identifiers)]
    of_machines.sort(key=lambda entry: entry.position, reverse=True)
    return bool(of_machines and namesake_of(of_machines[0].snapshot, of_machines))


def takeover_hints(hosts: Sequence[HostData]) -> Iterator[str]:
    """Yield hint lines that say, for each host, how this machine can take its place."""
    for host in hosts:
        yield f"the repository has backups of {host}"
        command = Suggestion("config init", from_host=host.name, original_is_gone=True)
        yield Hint("if this machine is that host, or takes its place for good: ", command)


def named_host(hosts: Sequence[BackedUpHost], name: str) -> BackedUpHost:
    """Return the host with this name, with or without its domain; for "", the only host.

    Raises InvalidInput unless exactly one host matches.
    """
    exact = [host for host in hosts if host.name.lower() == name.lower()]
    matching = exact or [host for host in hosts if name.lower() in {"", host_name((), host.name)}]
    if len(matching) == 1:
        return matching[0]
    successors = [
        host.name
        for host in hosts
        if any(name.lower() in {former.lower(), host_name((), former)} for former in host.replaces)
    ]
    if successors and not matching:
        raise InvalidInput(
            f"the clusters of {name} are backed up by {some_of(successors)} now",
            hint="give that host after --from-host: it has the newer backups, and the older ones too",
            code="config.no_such_host",
        )
    wrong = "several hosts match" if matching else f"there is no backup of {name or 'a host'}"
    names = some_of([host.name for host in matching or hosts])
    raise InvalidInput(
        f"{wrong}; the repository has backups of {names}" if hosts else f"{wrong} in this repository",
        hint="give one of them after --from-host"
        if hosts
        else Suggestion("get backups", all_namespaces=True),
        code="config.no_such_host",
    )
