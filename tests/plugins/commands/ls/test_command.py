"""`hasteward ls` for any engine: the choice of the backup, pages, and the restore that it prints."""

from __future__ import annotations

import shlex
from typing import Any

from toy_cli import CLUSTER, STORE, Cli, Entry

from hasteward import Contents, Gap, Item, hookimpl
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.testing import ToyEngine

JSON = ("--output", "json")


def test_an_engine_without_the_hook_has_its_sections_and_gaps_listed(cli: Cli) -> None:
    cli.toy.events = (Gap("toy.lost", "a wheel is missing"),)
    saved = cli("backup", *CLUSTER, *STORE, *JSON).data
    connected = cli.connected

    data = cli("ls", "--snapshot", saved["snapshot"][:8], *STORE, *JSON).data
    command = cli("ls", *CLUSTER, *STORE).out.splitlines()[-1].removeprefix("Get it back: hasteward")

    assert (data["kind"], data["complete"], data["notes"]) == ("sections", True, ["gap: a wheel is missing"])
    assert (sum(entry["size"] for entry in data["entries"]), cli.connected) == (saved["size"], connected)
    assert "cannot be restored by itself" in cli("ls", *STORE, data["entries"][0]["name"]).out
    assert cli("ls", *STORE, "nothing", *JSON).envelope["errors"][0]["code"] == "ls.no_such_entry"
    assert cli(*shlex.split(command), "--yes").code == 5


def test_without_its_engine_the_list_is_not_complete(cli: Cli) -> None:
    cli("backup", *CLUSTER, *STORE)
    cli.entries.clear()

    data = cli("ls", *STORE, *JSON).data

    assert (data["complete"], data["entry"]["restore"]) == (False, None)


def test_the_restore_of_a_diverged_snapshot_names_the_member(cli: Cli) -> None:
    snapshot = cli("backup", *CLUSTER, *STORE, "-i", "1", *JSON).data["snapshot"]

    assert cli("ls", "--snapshot", snapshot, *STORE, *JSON).data["entry"]["restore"] == {"instance": 1}


def test_a_list_that_is_cut_unasked_says_so_on_standard_error(cli: Cli) -> None:
    class Many(ToyEngine):
        @hookimpl
        def contents(self, source: Any, place: tuple[str, ...], recursive: bool) -> Contents:
            names = (f"{number:04}" for number in range(1001, 0, -1))
            return Contents("databases", place, (Item(name, "database", (name,)) for name in names))

    cli("backup", *CLUSTER, *STORE)
    cli.entries[0] = Entry("toy", ENGINE_GROUP, Many())

    rest = cli("ls", *STORE, "--offset", "1000", *JSON)

    assert "not only what matches" in cli("ls", *STORE, "--match", "77").out
    assert "only 1000 of 1001 entries" in cli("ls", *STORE).err
    assert ([entry["name"] for entry in rest.data["entries"]], rest.err) == (["1001"], "")
    assert len(cli("ls", *STORE, "--limit", "0", *JSON).data["entries"]) == 1001
