"""``--confirm TOKEN`` confirms the plan of a dry run, and no other."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest
from toy_cli import CLUSTER, STORE, Cli, Done

from hasteward.app.front import Finished, run
from hasteward.testing import VirtualClock
from hasteward_operator.description import Description
from hasteward_testing.toy.servers import END

ROWS, LATER = b"orders 1\n" + END, b"orders 2\n" + END
JSON = ("--output", "json")


class Box:
    """Runs commands on ``toy/db/box``, each a minute after the last."""

    def __init__(self, cli: Cli) -> None:
        self.cli, self.servers, self.clock = cli, cli.machine.servers, VirtualClock()
        cli.clock, self.servers.live = lambda: self.clock, ROWS

    def __call__(self, verb: str, *more: str) -> Done:
        self.clock.sleep(60)
        return self.cli(verb, *CLUSTER, *STORE, *more)


@pytest.fixture
def box(cli: Cli) -> Box:
    """The backup holds `ROWS`, and `LATER` is live."""
    box = Box(cli)
    cli.toy.gives_up = ("database box (1 MiB, 2 sessions)",)
    box("backup")
    box.servers.live = LATER
    return box


def token(box: Box, *more: str) -> str:
    return str(box("restore", "--dry-run", *more, *JSON).data["plan"]["token"])


def test_the_printed_token_confirms_the_plan_although_sizes_and_sessions_have_changed(box: Box) -> None:
    printed = box("restore", "--dry-run").out.partition("--confirm ")[2].split()[0]
    box.cli.toy.gives_up = ("database box (9 MiB, 1 session)",)

    assert (box("restore", "--confirm", printed).code, box.servers.live) == (0, ROWS)


CHANGES: dict[str, Callable[[Box], object]] = {
    "a newer backup": lambda box: box("backup"),
    "more is replaced": lambda box: setattr(box.cli.toy, "gives_up", (*box.cli.toy.gives_up, "database new")),
    "nothing is replaced": lambda box: setattr(box.cli.toy, "gives_up", ()),
}


@pytest.mark.parametrize("change", CHANGES)
def test_nothing_happens_if_the_plan_has_changed_not_even_with_yes(box: Box, change: str) -> None:
    seen = token(box)
    CHANGES[change](box)

    done = box("restore", "--confirm", seen, "--yes", *JSON)

    assert (done.code, "gate.token" in done.out, box.servers.live) == (21, True, LATER)


def test_the_token_is_bound_to_the_options_and_to_the_very_cluster(box: Box) -> None:
    snapshot = ("--snapshot", box("restore", "--dry-run", *JSON).data["snapshot"])
    tokens = [token(box), token(box, *snapshot), token(box, "--no-keep-old")]
    box.servers.identity = "successor"
    tokens.append(token(box, *snapshot))

    assert [one == tokens[0] for one in tokens] == [True, True, False, False]


def test_the_token_of_an_undo_does_not_undo_a_later_restore(box: Box) -> None:
    def undo_token(*run: str) -> str:
        return str(box.cli("undo", *run, *CLUSTER, "--dry-run", *JSON).data["plan"]["token"])

    first, second = (json.loads(box("restore", "--yes", *JSON).out)["runId"] for _ in range(2))

    assert box.cli("undo", second, *CLUSTER, "--confirm", undo_token(first)).code == 21
    assert box.cli("undo", first, *CLUSTER, "--confirm", undo_token(first)).code == 0
    assert box.servers.live == LATER


@pytest.mark.parametrize("text", ["", "yes"])
def test_a_text_that_is_no_token_confirms_nothing(box: Box, text: str) -> None:
    assert (box("restore", f"--confirm={text}", "--yes").code, box.servers.live) == (3, LATER)


def test_a_description_plans_confirms_and_names_a_run_as_the_command_line_does(box: Box) -> None:
    def carried_out(command: str, *words: str, **values: Any) -> Finished:
        place = {"engine": "toy", "namespace": "db", "cluster": "box", "backups_path": STORE[1]}
        work = Description(command, place | {"restic_password": "x"} | values, arguments={"run": words})
        return run(work, world=box.cli.world, confirmation=work.confirmation)

    plan = carried_out("restore", dry_run=True).result().plan
    assert box.servers.live == LATER
    restored = carried_out("restore", confirm=plan.token).answer().run_id

    assert box.servers.live == ROWS
    assert carried_out("undo", "0" * 16, dry_run=True).answer().errors[0].code == "undo.nothing_kept"
    assert carried_out("undo", restored, yes=True).result().run == restored
