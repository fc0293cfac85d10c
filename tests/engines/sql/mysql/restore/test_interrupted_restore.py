# ruff: noqa: S608 - statements of a test
"""After a restore is killed at any point, the next run leaves either the old or the new data live."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
import sweeps

from hasteward.app.output.steps import CurrentStep
from hasteward.domain.errors import Refused, RunFailed
from hasteward_sql import mysql
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, SWAPPED, WAITING, Schema
from hasteward_sql.mysql.collect.marks import Remedy, choose_remedy, is_swap_unfinished
from hasteward_sql.mysql.restore.swap.schemas import finish_interrupted

from tests.engines.sql.mysql.support.death_kit import FORGET, GOOD, LAST_CALLS, SPOILT, die_everywhere
from tests.engines.standalone.support import standalone_kit


@pytest.fixture
def tiny(mariadb: Any) -> Iterator[Any]:
    mariadb.sql(GOOD)
    yield mariadb
    mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))


@pytest.mark.servers
def test_dying_at_any_act_of_the_swap_leaves_old_or_new(tiny: Any, steward: Any) -> None:
    found = die_everywhere(tiny, steward, lambda count: range(count - LAST_CALLS, count, 5))
    assert found == {"old", "new"}


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(1800)
def test_dying_at_any_command_of_a_restore_leaves_old_or_new(tiny: Any, steward: Any) -> None:
    assert die_everywhere(tiny, steward, lambda count: sweeps.some(range(1, count + 1), 5)) == {"old", "new"}


@pytest.mark.servers
@pytest.mark.parametrize("step", [14, pytest.param(sweeps.stride(5), marks=pytest.mark.long, id="long")])
def test_dying_at_any_command_of_a_restore_into_an_empty_server_leaves_all_or_nothing(
    tiny: Any, steward: Any, step: int
) -> None:
    """A half-loaded schema is never taken for complete; an undo sets it aside."""
    tiny.sql("CREATE USER clerk@localhost; GRANT SELECT ON tiny.* TO clerk@localhost")
    good, granted = tiny.content("tiny"), tiny.sql("SHOW GRANTS FOR clerk@localhost")
    steward.backup()
    wipe = f"{FORGET} DROP DATABASE IF EXISTS tiny; DROP USER IF EXISTS clerk@localhost"
    tiny.sql(wipe)
    alive = steward.host
    steward.host = counted = standalone_kit.DyingHost(alive, 0, done=False)
    steward.restore("tiny")
    for at in range(1, counted.calls + 1, step):
        steward.host = alive
        tiny.sql(wipe)
        steward.host = standalone_kit.DyingHost(alive, at, done=True)
        with pytest.raises(standalone_kit.Death):
            steward.restore("tiny")
        steward.host = alive
        if at % 2 and tiny.schemas():
            steward.undo()
            assert all(name.startswith("hasteward_old_") for name in tiny.schemas()), at
            tiny.sql("".join(f"DROP DATABASE `{name}`;" for name in tiny.schemas()))
        steward.restore("tiny", keep_old=False)
        assert (tiny.schemas(), tiny.content("tiny")) == (["tiny"], good), at
        assert tiny.sql("SHOW GRANTS FOR clerk@localhost") == granted, at
    tiny.sql("DROP USER clerk@localhost")


@pytest.mark.servers
def test_an_interruption_in_the_swap_names_that_step(tiny: Any, steward: Any) -> None:
    steward.backup()
    step = CurrentStep()

    def interrupt_the_swap(_argv: object) -> None:
        if not step.text and any(name.startswith("hasteward_old_") for name in tiny.schemas()):
            for event in steward.reporter.events:
                step.follow(event)
            raise KeyboardInterrupt

    steward.host = standalone_kit.Watched(steward.host, interrupt_the_swap)
    with pytest.raises(KeyboardInterrupt):
        steward.restore("tiny")

    assert step.text == "restore (making the loaded data live)"


@pytest.mark.servers
def test_no_dump_is_taken_of_a_schema_whose_programs_a_dead_restore_has_set_aside(
    tiny: Any, steward: Any
) -> None:
    steward.backup()
    tiny.sql(
        f"CREATE DATABASE hasteward_old_x; CREATE TABLE hasteward_old_x.{MARKER_TABLE} (part"
        " VARCHAR(32), body BLOB);"
        f"INSERT INTO hasteward_old_x.{MARKER_TABLE} VALUES ('stage', 'swapping'), ('live', 'tiny')"
    )
    with pytest.raises(Refused, match="schema hasteward_old_x holds the replaced tables"):
        steward.backup()


@pytest.mark.servers
@pytest.mark.parametrize(
    "everywhere", [False, pytest.param(True, marks=[pytest.mark.long, pytest.mark.timeout(1800)])]
)
def test_no_dump_is_taken_while_two_schemas_are_swapped(tiny: Any, steward: Any, everywhere: bool) -> None:
    """A dump with restored tables and older programs would record a state that never existed, even with
    --no-keep-old.
    """

    def live() -> tuple[Any, Any]:
        return tiny.content("tiny"), tiny.content("twin")

    def both(script: str) -> str:
        return script + script.replace("tiny", "twin")

    def spoil() -> None:
        tiny.sql("".join(f"DROP DATABASE `{name}`;" for name in tiny.schemas()) + FORGET + both(SPOILT))

    tiny.sql(both(GOOD).replace("CREATE DATABASE tiny;", "DROP DATABASE tiny; CREATE DATABASE tiny;", 1))
    steward.backup()
    good, alive = live(), steward.host
    spoil()
    # Count the schemas that still have their old table before each command, to locate the swaps.
    old = "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_NAME = 'b' AND TABLE_SCHEMA LIKE 't%'"
    unswapped: list[int] = []
    steward.host = standalone_kit.Watched(alive, lambda _argv: unswapped.append(int(tiny.sql(old))))
    steward.restore("tiny", "twin", keep_old=False)
    assert set(unswapped) == {2, 0}, "one RENAME swaps both"
    first, between = unswapped.index(0), 0
    others = sweeps.some(range(first - 1, len(unswapped)), 4) if everywhere else []
    for at in sorted({first, *others}):
        steward.host = alive
        spoil()
        spoilt = live()
        steward.host = standalone_kit.DyingHost(alive, at, done=True)
        with pytest.raises(standalone_kit.Death):
            steward.restore("tiny", "twin", keep_old=False)
        steward.host = alive
        if live() in (good, spoilt):
            continue
        between += 1
        with pytest.raises(Refused, match="a restore was interrupted") as caught:
            steward.backup()
        assert caught.value.code == "dump.half_restored"
        steward.undo()
        assert live() == spoilt, at
        steward.backup()
        steward.repository.listed.pop()
    assert between


def spoil_the_second(server: Any, steward: Any, sql: str) -> None:
    """Once the swap is being prepared, run `sql` in the second of the loaded schemas."""
    waiting = [sql]

    def spoil(_argv: Any) -> None:
        names = server.schemas() if waiting else []
        if any(name.startswith("hasteward_old_") for name in names):
            server.sql(waiting.pop(), next(name for name in names if name.endswith("_2")))

    steward.host = standalone_kit.Watched(steward.host, spoil)


@pytest.mark.servers
@pytest.mark.long
def test_a_trigger_on_a_loaded_table_does_not_keep_it_out(tiny: Any, steward: Any) -> None:
    tiny.sql(GOOD.replace("tiny", "twin"))
    content = "SELECT * FROM twin.a; SELECT trigger_name FROM information_schema.triggers ORDER BY 1"
    saved = tiny.sql(content)
    steward.backup()
    tiny.sql("DELETE FROM twin.a")
    spoil_the_second(tiny, steward, "CREATE TRIGGER stray BEFORE INSERT ON a FOR EACH ROW SET NEW.n = 1")

    steward.restore("tiny", "twin")

    assert tiny.sql(content) == saved


@pytest.mark.servers
@pytest.mark.long
def test_accounts_get_their_grants_from_the_run_after_a_failed_swap(tiny: Any, steward: Any) -> None:
    tiny.sql(GOOD.replace("tiny", "twin"))
    tiny.sql("CREATE USER clerk@localhost; GRANT SELECT ON twin.a TO clerk@localhost")
    granted = tiny.sql("SHOW GRANTS FOR clerk@localhost")
    steward.backup()
    tiny.sql("DROP USER clerk@localhost")
    try:
        spoil_the_second(tiny, steward, "DROP TABLE a")
        with pytest.raises(RunFailed, match="not restored: tiny, twin"):
            steward.restore("tiny", "twin")
        steward.restore("twin")
        assert tiny.sql("SHOW GRANTS FOR clerk@localhost") == granted
    finally:
        tiny.sql("DROP USER IF EXISTS clerk@localhost")


def schema(*tables: str) -> Schema:
    return Schema("s", "utf8mb4", "utf8mb4_bin", dict.fromkeys((*tables, MARKER_TABLE), "InnoDB"))


@pytest.mark.parametrize(
    ("stage", "old", "expected"),
    [
        (b"", schema(WAITING), Remedy.NOTHING),
        (b"kept", schema(SWAPPED, "t"), Remedy.NOTHING),
        (b"swapping", schema(WAITING), Remedy.BACK),
        (b"swapping", schema(SWAPPED, "t"), Remedy.FORWARD),
        (b"swapping", schema(SWAPPED), Remedy.FORWARD),
        # Someone added tables, so it must not be dropped as if it were empty.
        (b"swapping", schema("t"), Remedy.FORWARD),
        (b"swapping", schema(), Remedy.BACK),
    ],
)
def test_the_table_that_the_swap_renames_tells_which_side_is_live(
    stage: bytes, old: Schema, expected: Remedy
) -> None:
    marks = {"stage": stage} if stage else {}
    assert choose_remedy(marks, old) is expected
    assert is_swap_unfinished(marks) is (stage == b"swapping")


@pytest.mark.servers
def test_a_drop_of_the_emptied_schema_that_fails_halfway_costs_no_program(tiny: Any, steward: Any) -> None:
    """With a foreign file in the schema's directory, the server drops the tables and then fails."""
    steward.backup()
    good, alive = tiny.content("tiny"), steward.host
    data = tiny.folder / "data"

    def litter(_argv: Any) -> None:
        for folder in data.glob("hasteward_new_*"):
            (folder / "stray").touch()

    steward.host = standalone_kit.Watched(alive, litter)
    with pytest.raises(RunFailed, match="finishing the swap"):
        steward.restore("tiny")
    steward.host = alive
    next(data.glob("*/stray")).unlink()

    context = steward.context()
    finish_interrupted(
        context, mysql.connect(context, steward.via, user="root", password=standalone_kit.PASSWORD)
    )

    assert tiny.content("tiny") == good
    steward.backup()
