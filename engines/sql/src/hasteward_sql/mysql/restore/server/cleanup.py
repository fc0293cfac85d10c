"""Lists and removes the temporary schemas that interrupted runs have left."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from hasteward import EngineContext, Hint, Reversal, Step, Suggestion, outdated
from hasteward_sql.mysql.collect.accounts import drop_accounts_sql, pending_accounts, untouched_accounts
from hasteward_sql.mysql.collect.capacity import end_statements
from hasteward_sql.mysql.collect.catalog import (
    MARKER_TABLE,
    NEW_PREFIX,
    OLD_PREFIX,
    Schema,
    is_ours,
    read_marks,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.history import Survey, read_survey
from hasteward_sql.mysql.collect.marks import (
    has_swap_begun,
    is_marked_complete,
    is_obsolete,
    mark_text,
    unmark_sql,
)
from hasteward_sql.mysql.collect.parked_tables import parked_name
from hasteward_sql.mysql.facts.quoting import identifier, qualified
from hasteward_sql.mysql.restore.server.placeholders import drop_placeholders


def leftover_steps(survey: Survey, restored: Collection[str] = ()) -> list[Step]:
    """Return the plan's steps for cleaning up after interrupted runs, as `finish_interrupted` will do.

    Several configured clusters can share one server. Leftovers of the others are spared, unless they concern
    the schemas that are being `restored` now.
    """
    spared = survey.of_other_clusters(restored)
    steps = []
    for kept in survey.kept:
        if not kept.half or kept.name in spared:
            continue
        work = f"replacement of {kept.live}.{kept.table}" if kept.only_rows else f"swap of schema {kept.live}"
        steps.append(Step(f"finish or revert the {work} that run {kept.run} began", Reversal.REVERSIBLE))
    for name in survey.loading:
        if name in spared:
            continue
        accounts = ", ".join(pending_accounts(survey.marks[name]))
        more = f", and those of its new accounts that have no grants: {accounts}" if accounts else ""
        steps.append(Step(f"drop {name} of an unfinished restore{more}", Reversal.FORWARD_ONLY))
    return steps


def unfinished_hint(run: str) -> Hint:
    """Return the hint for a change of live data that could be neither finished nor reverted."""
    return Hint(Suggestion("undo", arguments=[run]), "   # with the same options; or repeat this command")


def survey_again(context: EngineContext, server: Server, planned: Survey) -> Survey:
    """Read the state of restores again, now under the lock. Refuse if another run has changed it.

    `planned` is the state that the plan was made from, which was read without the lock.
    """
    survey = read_survey(context, server)
    survey.restores.require_unchanged(planned.restores)
    if not set(leftover_steps(survey)) <= set(leftover_steps(planned)):
        raise outdated("another run has left something in the server")
    return survey


def drop_ours(context: EngineContext, server: Server, name: str) -> None:
    """Drop a schema that a restore has created. No other function drops a schema that has tables.

    For a schema that was being loaded, also drop the unused accounts that its run created, and the table that
    the run left in the live schema under a temporary name. A kept schema first loses its marks: MariaDB drops
    tables one by one, and after a crash an undo must not mistake the remaining tables for all.
    """
    if not is_ours(name):
        raise ValueError(name)
    if name.startswith(NEW_PREFIX):
        marks = read_marks(context, server, name)
        preparation = drop_accounts_sql(untouched_accounts(context, server, marks))
        if "table" in marks:
            preparation.append(
                f"DROP TABLE IF EXISTS {qualified(mark_text(marks, 'live'), parked_name(name))}"
            )
        end_statements(context, server, [name])
    else:
        preparation = unmark_sql(name)
    drop = f"DROP DATABASE IF EXISTS {identifier(name)}"
    server.run(context, "SET SESSION foreign_key_checks = 0", *preparation, drop, what=f"dropping {name}")


def remove_leftovers(
    context: EngineContext, server: Server, schemas: Mapping[str, Schema], spared: Collection[str] = ()
) -> list[str]:
    """Clean up after interrupted runs, and return messages about it.

    The caller must first finish or revert all half-done swaps. Placeholder sequences, half-loaded temporary
    schemas and unneeded empty kept schemas are dropped. A schema that was completely restored under its own
    name is made live. The `spared` schemas belong to other clusters, and only lose their placeholders.
    """
    messages = []
    for name, schema in schemas.items():
        drop_placeholders(context, server, schema)
        if name in spared:
            continue
        if schema.loading and is_marked_complete(read_marks(context, server, name)):
            context.check_lease()
            server.run(context, *unmark_sql(name), what=f"making {name} live")
            messages.append(f"schema {name} is live; an interrupted run had restored it")
        # without a marker table, only an empty schema is certainly ours
        elif name.startswith(NEW_PREFIX) and (MARKER_TABLE in schema.tables or schema.empty):
            context.check_lease()
            drop_ours(context, server, name)
            messages.append(f"removed {name}, which an interrupted run was loading")
        elif name.startswith(OLD_PREFIX) and not (schema.content or schema.unread):
            marks = read_marks(context, server, name)
            if not has_swap_begun(marks) or is_obsolete(marks, schemas):
                context.check_lease()
                drop_ours(context, server, name)
    return messages
