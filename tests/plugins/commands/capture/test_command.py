"""`capture` saves every member under one job tag, changes nothing, and says what it could not save."""

from __future__ import annotations

import shlex

import pytest
from toy_cli import CLUSTER, STORE, Cli, Entry

from hasteward import (
    Captures,
    ClusterRef,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Refused,
    RunFailed,
    SectionWriter,
    hookimpl,
)
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.streams.proof import Algorithm
from hasteward.testing import ToyEngine, ToyWorld
from hasteward_kubernetes.lease import hold_lease
from hasteward_testing.toy.heal import FILES, FILES_FORMAT
from hasteward_testing.toy.servers import END
from hasteward_testing.toy.triage import pod

CAPTURE = ("capture", *CLUSTER, *STORE)


class WithFiles(ToyEngine):
    """Saves the files of a stopped member. A hanging member answers no query, but is using its files."""

    def __init__(self, world: ToyWorld) -> None:
        super().__init__()
        self.servers = world.servers
        self.saves = True

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        if f"box-{options.instance}" in self.servers.stopped | self.servers.hanging:
            raise RunFailed("no answer", code="dump.member_unread")
        return super().dump(context, cluster, sink, options)

    @hookimpl
    def capture(self, context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
        name = f"box-{instance}"
        if name in self.servers.hanging:
            raise Refused(f"the server of {name} is running", hint="dump it", code="capture.running")

        def produce(sink: DumpSink) -> DumpProof:
            writer = SectionWriter(context, sink, Algorithm.SHA256)
            writer.stream("files", name, pod(cluster, name), ["toytar"], end_marker=END)
            return DumpProof(name, "1", writer.sections)

        if self.saves:
            captures.save(instance, FILES, FILES_FORMAT, produce)


@pytest.fixture
def engine(cli: Cli) -> WithFiles:
    engine = WithFiles(cli.machine)
    cli.entries[0] = Entry("toy", ENGINE_GROUP, engine)
    return engine


def saved(cli: Cli) -> dict[str, tuple[str, str]]:
    """The type and the job tag of each proven snapshot, by its path."""
    snapshots = [entry.snapshot for entry in cli.machine.proven()]
    return {snapshot.path: (snapshot.tags.type, snapshot.tags.job) for snapshot in snapshots}


@pytest.mark.usefixtures("engine")
def test_every_member_is_saved_under_one_job_tag_and_nothing_changes(cli: Cli) -> None:
    cli.machine.harm("diverged", "box-2")
    cli.machine.harm("stopped", "box-3")
    before = cli.machine.picture(lease=False)

    done = cli(*CAPTURE, "--output", "json")

    assert done.code == 0, done.out
    tags = ("diverged", done.data["job"])
    assert saved(cli) == {"db/box/1-toy.txt": tags, "db/box/2-toy.txt": tags, "db/box/3-toy.tar": tags}
    assert [member["files"] for member in done.data["captured"]] == [False, False, True]
    after = cli.machine.picture(lease=False)
    assert (after.objects, after.content, after.residue) == (before.objects, before.content, before.residue)


@pytest.mark.usefixtures("engine")
@pytest.mark.parametrize("is_stopped", [False, True])
def test_the_printed_command_gets_a_member_back(cli: Cli, *, is_stopped: bool) -> None:
    cli.machine.harm("diverged", "box-2")
    if is_stopped:
        cli.machine.harm("stopped", "box-2")

    output = cli(*CAPTURE, "-i", "2").out

    assert output.startswith("Captured 1 of 1 member of db/box, with the tag job=")
    command = shlex.split(output.partition("Get it back: ")[2])[1:]
    command[command.index("-o") + 1] = "-"
    assert "a row that only box-2 has" in cli(*command).out


@pytest.mark.usefixtures("engine")
def test_a_member_that_needs_a_stop_is_named_and_the_others_are_saved(cli: Cli) -> None:
    cli.machine.harm("hanging", "box-2")

    done = cli(*CAPTURE)

    assert done.code == 5
    assert "Captured 2 of 3 members" in done.out
    assert "Not captured without a stop: box-2\n" in done.out
    assert "next: hasteward repair -e toy -c box -n db --dry-run" in done.out
    assert sorted(saved(cli)) == ["db/box/1-toy.txt", "db/box/3-toy.txt"]


def test_an_engine_that_saves_no_files_says_why_the_dump_failed(cli: Cli) -> None:
    cli.machine.harm("stopped", "box-3")

    done = cli(*CAPTURE)

    assert done.code == 5
    assert "the server is down" in done.out.partition("Not captured: box-3: ")[2]


def test_a_hook_that_saves_nothing_is_no_capture(cli: Cli, engine: WithFiles) -> None:
    cli.machine.harm("stopped", "box-3")
    engine.saves = False

    done = cli(*CAPTURE, "-i", "3", "--output", "json")

    assert (done.code, done.data["captured"]) == (1, [])
    assert [member["error"]["code"] for member in done.data["uncaptured"]] == ["capture.no_files"]


def test_a_dry_run_saves_nothing(cli: Cli) -> None:
    done = cli(*CAPTURE, "--dry-run")

    assert (done.code, saved(cli)) == (0, {})
    assert "3. dump box-3, or save its files if its server is stopped" in done.out


def test_beside_another_run_nothing_is_captured(cli: Cli) -> None:
    cli.clock = lambda: cli.machine.clock

    with hold_lease(cli.machine.context(), cli.machine.cluster):
        done = cli(*CAPTURE)

    assert (done.code, saved(cli)) == (21, {})
    assert "another run is working on toy/db/box" in done.err


def test_an_unknown_member_is_refused(cli: Cli) -> None:
    done = cli(*CAPTURE, "-i", "7")

    assert (done.code, saved(cli)) == (3, {})
    assert "there is no member 7, only 1, 2, 3" in done.err
