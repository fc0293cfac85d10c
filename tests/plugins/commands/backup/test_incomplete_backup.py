"""What the command line says of a backup with a half-loaded or a missing database."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from toy_cli import Entry

from hasteward import Algorithm, DumpProof, SectionWriter, hookimpl
from hasteward.hookspecs import ENGINE_GROUP
from hasteward_testing.toy.engine import ToyEngine


class HalfLoaded(ToyEngine):
    @hookimpl
    def dump(self, context: Any, cluster: Any, sink: Any, options: Any) -> DumpProof:
        options.flag_incomplete(["a,b"])
        return super().dump(context, cluster, sink, options)


class Migrating(ToyEngine):
    @hookimpl
    def dump(self, context: Any, cluster: Any, sink: Any, options: Any) -> DumpProof:
        SectionWriter(context, sink, Algorithm.BLAKE2B_256).restart(without=["busy"], changing=["jobs"])
        return super().dump(context, cluster, sink, options)


def test_a_database_that_was_left_out_is_not_blamed_on_a_restore(cli: Any, there: Sequence[str]) -> None:
    cli.entries[0] = Entry("toy", ENGINE_GROUP, Migrating())

    done = cli("backup", *there)

    assert done.code == 5
    assert "lacks database busy" in done.out
    assert "may lack rows of database jobs" in done.out
    assert "discard" not in done.out
    assert "incomplete: busy" in cli("get", "backups", *there).out


def test_it_is_saved_ends_with_5_and_names_the_ways_out(cli: Any, there: Sequence[str]) -> None:
    cli.entries[0] = Entry("toy", ENGINE_GROUP, HalfLoaded())

    done = cli("backup", *there)

    verbs = [line.split()[2] for line in done.out.splitlines() if "next: " in line]
    assert (done.code, verbs) == (5, ["get", "discard"])
    assert "proven, incomplete: a,b" in cli("get", "backups", *there).out
    assert cli("backup", *there, "--output", "json").envelope["errors"][0]["code"] == "backup.incomplete"
