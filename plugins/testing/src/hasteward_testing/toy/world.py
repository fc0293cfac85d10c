"""A `World` with the toy database, in various states."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Self

from hasteward.domain.cluster import ClusterRef
from hasteward.pipelines.backup.escrow import Escrow
from hasteward.ports.context import DumpProof, DumpSink
from hasteward.ports.kubernetes import CONFIG_MAPS, PODS, Json, PodRef, Resource
from hasteward.streams.proof import Algorithm
from hasteward_kit.contract import EngineSpec
from hasteward_kit.processes.sections import SectionWriter
from hasteward_testing.entry import load_engine
from hasteward_testing.host import FakeHost
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_testing.toy.engine import BOXES, ToyEngine
from hasteward_testing.toy.heal import FILES, FILES_FORMAT
from hasteward_testing.toy.log_files import ToyLogs
from hasteward_testing.toy.logging_engine import LoggingToyEngine
from hasteward_testing.toy.servers import END, ROWS, ToyServers
from hasteward_testing.toy.tables import DATABASE, copies, tables_of
from hasteward_testing.toy.triage import FENCES, GARBLED
from hasteward_testing.world import Picture, World

CLUSTER = ClusterRef("toy", "db", "box")
#: a fenced member of another cluster, which must stay fenced
THEIRS = "box-9"


class ToyWorld(World):
    """The cluster ``toy/db/box`` with three members that store `rows`. The first is the primary.

    `state` is the state of the last member, one of `STATES`; use `harm` for others. `engine` is the loaded
    engine; `servers` are the processes and files in the pods.
    """

    def __init__(
        self, state: str = "healthy", *, rows: bytes = ROWS, engine: EngineSpec | None = None
    ) -> None:
        """Create three members that store `rows`, and put the last into `state`, one of `STATES`."""
        self.rows = rows
        self.servers = ToyServers({}, fenced=lambda: self.fences.split(","))
        self.toy = engine or ToyEngine()
        self.engine = load_engine(self.toy)
        super().__init__(
            cluster=CLUSTER,
            kubernetes=FakeKubernetes(self.servers, kubelet=True),
            content=lambda: self.servers.live,
            damage=self._damage,
            read=self._read,
            residue=self._residue,
        )
        self.add(CLUSTER)
        self.harm(state, f"{CLUSTER.name}-3")

    def add(self, cluster: ClusterRef) -> None:
        """Create a cluster with three members and the same rows. The world itself is about ``toy/db/box``."""

        def create(resource: Resource, name: str, body: Json, **meta: Any) -> None:
            meta |= {"name": name, "namespace": cluster.namespace}
            self.kubernetes.add(resource, {"metadata": meta, **body})

        for number in (1, 2, 3):
            name = f"{cluster.name}-{number}"
            self.servers.files.setdefault(name, {"live": self.rows})
            create(PODS, name, {"spec": {"containers": [{"name": "main"}]}}, labels={"toy": cluster.name})
        create(BOXES, cluster.name, {})
        create(CONFIG_MAPS, FENCES, {"data": {"names": THEIRS}})

    def _residue(self) -> list[str]:
        """Return what a run could leave behind: the fences, and ``new`` for each unfinished load."""
        unfinished_loads = ["new" for files in self.servers.files.values() if "new" in files]
        return [self.fences] + unfinished_loads

    def _damage(self) -> None:
        """Overwrite the live data, so that a restore has an effect."""
        self.servers.live = b"damaged\n" + END

    def _read(self, database: str, table: str) -> Any:
        """Return the primary's rows of a database, or only of `table` if one is named; None if it is
        missing.
        """
        files = self.servers.primary
        file_name = "live" if database == DATABASE else copies(files).get(database, "")
        rows = files.get(file_name)
        return tables_of(rows).get(table) if rows and table else rows

    def harm(self, state: str, *members: str) -> None:
        """Put members into one of `STATES`."""
        for member in members:
            STATES[state](self.servers, member)

    @property
    def fences(self) -> str:
        """The fenced members, separated by commas."""
        body = self.kubernetes.objects[CONFIG_MAPS.title, CLUSTER.namespace, FENCES]
        return str(body["data"]["names"])

    def picture(self, *, lease: bool = True, versions: bool = True, helpers: bool = True) -> Picture:
        """Return the state to compare, including every member's files and which servers are stopped or
        hang.
        """
        picture = super().picture(lease=lease, versions=versions, helpers=helpers)
        servers = (self.servers.files, sorted(self.servers.stopped), sorted(self.servers.hanging))
        return replace(picture, objects=f"{picture.objects}\n{servers}")

    def with_capture(self, files: bytes = ROWS) -> Self:
        """Add a capture of the second member's files to the repository, as a repair does."""
        context = self.context()

        def produce(sink: DumpSink) -> DumpProof:
            writer = SectionWriter(context, sink, Algorithm.SHA256)
            writer.text("files", "", files)
            return DumpProof(f"{CLUSTER.name}-2", "1", writer.sections)

        Escrow(self.engine, context, self.cluster, self.repository).save(2, FILES, FILES_FORMAT, produce)
        return self

    def with_logs(self, *, has_members: bool = False) -> Self:
        """Let the servers log their changes in `logs`, and use an engine that saves and replays those."""
        self.logs = ToyLogs(self.servers, self.clock, has_members=has_members)
        self.repository.clock = self.clock
        self.toy = LoggingToyEngine()
        self.engine = load_engine(self.toy)
        return self

    def on_a_host(self) -> Self:
        """Make this world's primary run on a host without Kubernetes, as with ``--via``."""
        primary = PodRef("", next(iter(self.servers.files)), "")
        self.host = FakeHost(lambda _place, argv, stdin: self.servers(primary, argv, stdin))
        return self


def _leave_healthy(_servers: ToyServers, _name: str) -> None:
    """Leave the member as it is, for the state ``healthy``."""


def _make_torn(servers: ToyServers, name: str) -> None:
    """Cut the last two lines off the member's data, so that it must be copied again."""
    servers.files[name]["live"] = b"".join(servers.live.splitlines(keepends=True)[:-2])


def _make_stopped(servers: ToyServers, name: str) -> None:
    """Stop the member's server."""
    servers.stopped.add(name)


def _make_diverged(servers: ToyServers, name: str) -> None:
    """Replace the member's rows with a row that no other member has."""
    servers.files[name]["live"] = f"a row that only {name} has\n".encode() + END


def _make_newer(servers: ToyServers, name: str) -> None:
    """Give the member all of the primary's rows, and one more."""
    servers.files[name]["live"] = f"a row that only {name} has\n".encode() + servers.live


def _make_illegible(servers: ToyServers, name: str) -> None:
    """Garble the member's files, so that they can be read but not understood."""
    servers.files[name]["live"] = GARBLED + b"\n" + END


def _make_hanging(servers: ToyServers, name: str) -> None:
    """Make the member's server answer nothing until it is fenced."""
    servers.hanging.add(name)


#: the states of a member
STATES: Mapping[str, Callable[[ToyServers, str], None]] = {
    "healthy": _leave_healthy,
    "torn": _make_torn,
    "stopped": _make_stopped,
    "diverged": _make_diverged,
    "newer": _make_newer,
    "hanging": _make_hanging,
    "illegible": _make_illegible,
}
