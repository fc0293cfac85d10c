"""What a command says and refuses after its look at a server."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import DataOperation, HastewardError, RunFailed, ServerLook, ServerState, Warned

PRIMARY = ServerLook("db1", {"server-id": "1"})
STANDBY = replace(PRIMARY, role=ServerState.STANDBY)
REPLICA = replace(PRIMARY, role=ServerState.REPLICA, source="db0")
READ_ONLY = replace(PRIMARY, read_only="read_only")
LOCKED = replace(READ_ONLY, read_only_remedy="SET it", user="app")
HALF_LOADED = replace(PRIMARY, half_loaded=("blog", "shop"))


def said(look: ServerLook, operation: DataOperation, *, force: bool = False) -> list[str]:
    """Return the notes and warnings of an operation on the database shop, or its error."""
    warnings: list[Warned] = []
    try:
        notes = look.admit(operation, ["shop"], tell=warnings.append, force=force)
    except HastewardError as error:
        return [error.code, error.message, error.hint]
    return [*notes, *(f"{warning.code}: {warning.text}" for warning in warnings)]


@pytest.mark.parametrize("operation", DataOperation)
def test_a_primary_admits_everything_in_silence(operation: DataOperation) -> None:
    other_database_is_loading = replace(PRIMARY, half_loaded=("blog",))

    assert said(other_database_is_loading, operation) == []
    assert other_database_is_loading.allows(operation, ["shop"])


def test_a_hint_names_force_only_where_it_helps() -> None:
    assert said(REPLICA, DataOperation.RESTORE) == [
        "restore.replica",
        "the server replicates from db0, so the change would be made on this replica only",
        "run the command at the primary, or give --force if this is the server you mean",
    ]
    assert said(READ_ONLY, DataOperation.UNDO, force=True) == [
        "restore.read_only",
        "the server is read-only (read_only), so it is probably a replica",
        "run the command at the primary, or make this server the primary first",
    ]
    assert said(LOCKED, DataOperation.RESTORE, force=True) == [
        "restore.read_only",
        "the server is read-only (read_only) for app",
        "run the command at the primary; if this is the server you mean: SET it",
    ]
    assert said(replace(STANDBY, source="db0"), DataOperation.RESTORE, force=True) == [
        "restore.standby",
        "the server in db1 is a read-only standby of db0, so nothing can be written there",
        "run the command at the primary",
    ]


def test_the_plan_names_all_that_is_forced() -> None:
    assert said(replace(READ_ONLY, role=ServerState.RELAY), DataOperation.RESTORE, force=True) == [
        "FORCED past: the server is read-only (read_only)",
        "FORCED past: the server replicates from another server",
    ]


def test_a_comparison_warns_once_of_a_read_only_replica() -> None:
    look = replace(LOCKED, role=ServerState.STANDBY)
    advice = "and may lack the latest writes; apply the SQL on the primary"

    assert said(look, DataOperation.BACKUP) == []
    assert said(look, DataOperation.COMPARE) == [
        f"diff.standby: the server in db1 is a read-only standby, {advice}"
    ]
    assert not look.allows(DataOperation.APPLY_SQL)


@pytest.mark.parametrize(
    ("operation", "beginning"),
    [
        (DataOperation.COMPARE, "diff.half_loaded: a restore has left shop incomplete, so rows that"),
        (DataOperation.ADD_TABLE, "restore.incomplete: a restore has left shop incomplete, and one table"),
        (DataOperation.REPLACE_TABLE, "restore.exists the rows of a table cannot be replaced: a restore"),
    ],
)
def test_a_half_loaded_database_is_named_with_the_way_out(operation: DataOperation, beginning: str) -> None:
    text = " ".join(said(HALF_LOADED, operation, force=True))

    assert text.startswith(beginning)
    assert "hasteward discard" in text


@pytest.mark.parametrize(
    ("now", "change"),
    [
        (STANDBY, "it is now a standby"),
        (REPLICA, "it is now a replica"),
        (READ_ONLY, "it is now read-only"),
        (replace(PRIMARY, identifiers={"server-id": "2"}), "it now has another server id"),
    ],
)
def test_a_server_that_steps_down_during_a_wait_ends_the_run(now: ServerLook, change: str) -> None:
    now.require_unchanged(now)  # what was accepted with --force is no change
    with pytest.raises(RunFailed) as caught:
        PRIMARY.require_unchanged(now)

    assert (
        caught.value.message == f"the server in db1 changed during the restore: {change}; nothing was swapped"
    )
