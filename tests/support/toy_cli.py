"""The real `main`, on the toy cluster of `hasteward.testing`."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from hasteward import CommandSpec, hookimpl
from hasteward.app.front import Access, RepositoryRequest, World
from hasteward.cli.main import main
from hasteward.domain.events import Progress, Warned
from hasteward.domain.reading import Known
from hasteward.hookspecs import ENGINE_GROUP, PLUGIN_GROUP
from hasteward.ports.storage import Secret
from hasteward.testing import FakeKubernetes, FakeRepository, ToyEngine, ToyWorld, VirtualClock
from hasteward_lab.conformance.printed_commands import check_printed_commands
from hasteward_testing.toy.engine import HEAD
from hasteward_testing.toy.log_files import ToyLogs
from hasteward_testing.toy.servers import END

DUMP = HEAD + b"row\n" * 3000 + END


class Extra:
    """A plugin that adds the command `extra`."""

    @hookimpl
    def commands(self) -> tuple[CommandSpec, ...]:
        return (CommandSpec("extra", "Something more.", "toy_commands:extra"),)


@dataclass(frozen=True, slots=True)
class Entry:
    """An entry point that loads `what`, or raises it if it is an exception."""

    name: str
    group: str
    what: Any

    @property
    def value(self) -> str:
        return f"{self.name}_module"

    def load(self) -> Any:
        if isinstance(self.what, Exception):
            raise self.what
        return self.what


@dataclass(slots=True)
class Done:
    """The exit status, standard output and standard error of a run of `main`."""

    code: int
    out: str
    err: str

    @property
    def envelope(self) -> dict[str, Any]:
        """The document that ``--output json`` has printed."""
        document: dict[str, Any] = json.loads(self.out)
        return document

    @property
    def data(self) -> dict[str, Any]:
        data: dict[str, Any] = self.envelope["data"]
        return data

    @property
    def lines(self) -> list[dict[str, Any]]:
        """The standard output, parsed as JSON Lines."""
        return [json.loads(line) for line in self.out.splitlines()]


class Cli:
    """Runs `main` on the cluster ``toy/db/box``. `discover` finds only the clusters in `toy.clusters`."""

    def __init__(self, capture: pytest.CaptureFixture[str]) -> None:
        self.capture = capture
        self.toy = ToyEngine()
        self.machine = ToyWorld(rows=DUMP.removeprefix(HEAD), engine=self.toy)
        self.repository = self.machine.repository
        self.kubernetes = self.machine.kubernetes
        self.toy.clusters = Known((), "the shelf")
        self.toy.checked = ()
        self.toy.events = (
            Warned("toy.worn", "the toy is worn"),
            Progress("dump", 10, 20),
            Progress("dump", 20, 20),
        )
        self.entries = [Entry("toy", ENGINE_GROUP, self.toy), Entry("extra", PLUGIN_GROUP, Extra())]
        #: the version of the Kubernetes API server
        self.server = "v1.31.4"
        #: how often the runs have connected to Kubernetes, and with which options
        self.connected = 0
        self.accesses: list[Access] = []
        #: the repositories that the runs have opened, and their passwords
        self.asked: list[RepositoryRequest] = []
        self.secrets: list[Secret] = []
        self.clock: Callable[[], VirtualClock] = VirtualClock

    def with_logs(self, *, has_members: bool = False) -> ToyLogs:
        """Switch the toy's log on, and return it. The runs then share its clock, and each takes a second."""
        machine = self.machine.with_logs(has_members=has_members)
        assert isinstance(machine.toy, ToyEngine)
        machine.toy.clusters = self.toy.clusters
        machine.toy.checked = self.toy.checked
        self.toy = machine.toy
        self.entries[0] = Entry("toy", ENGINE_GROUP, self.toy)

        def clock() -> VirtualClock:
            machine.clock.sleep(1)
            return machine.clock

        self.clock = clock
        return machine.logs

    def _kubernetes(self, access: Access) -> FakeKubernetes:
        self.connected += 1
        self.accesses.append(access)
        return self.kubernetes

    def _repository(self, request: RepositoryRequest, secret: Secret) -> FakeRepository:
        self.asked.append(request)
        self.secrets.append(secret)
        return self.repository

    @property
    def world(self) -> World:
        return World(
            entry_points=lambda: list(self.entries),
            kubernetes=self._kubernetes,
            repository=self._repository,
            server_version=lambda _: self.server,
            namespace_of=lambda _: "",
            clock=self.clock,
        )

    def __call__(self, *argv: str) -> Done:
        if isinstance(self.toy.clusters, Known):
            for discovered in self.toy.clusters.value:
                self.machine.add(discovered.cluster)
        self.capture.readouterr()  # discard earlier output
        code = main(argv, self.world)
        out, err = self.capture.readouterr()
        check_printed_commands(f"{out}\n{err}", self.world.plugins)
        return Done(code, out, err)


CLUSTER = ("-e", "toy", "-n", "db", "-c", "box")
STORE = ("--backups-path", "/nowhere/store")


@pytest.fixture(autouse=True, scope="session")
def signals_as_in_a_terminal() -> None:
    """Reset SIGINT and SIGHUP: if pytest runs in the background, the tested runs would ignore them."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)


@pytest.fixture
def clean_environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in list(os.environ):
        if name.startswith(("HASTEWARD", "RESTIC", "XDG_", "KUBE")) or name == "NO_COLOR":
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("RESTIC_PASSWORD", "open sesame")


@pytest.fixture
def cli(capsys: pytest.CaptureFixture[str], clean_environment: None) -> Cli:
    return Cli(capsys)


@pytest.fixture
def where() -> Sequence[str]:
    """The flags that select the toy cluster."""
    return CLUSTER


@pytest.fixture
def there() -> Sequence[str]:
    """The flags that select the toy cluster and its repository."""
    return (*CLUSTER, *STORE)


@pytest.fixture
def store() -> Sequence[str]:
    """The flags that select the repository."""
    return STORE


@pytest.fixture
def dump_bytes() -> bytes:
    return DUMP
