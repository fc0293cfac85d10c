"""Lists and removes the temporary schemas that interrupted runs have left."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from hasteward import EngineContext, Reversal, Step, outdated
from hasteward_sql.mysql.accounts import drop_sql, pending, untouched
from hasteward_sql.mysql.catalog import MARK, NEW_PREFIX, OLD_PREFIX, Schema, is_ours, read_marks
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.parked import parked_name
from hasteward_sql.mysql.placeholders import drop_placeholders
from hasteward_sql.mysql.quoting import identifier, qualified
from hasteward_sql.mysql.record import Survey, read_survey
from hasteward_sql.mysql.room import end_statements
from hasteward_sql.mysql.state import begun, obsolete, text_of, unmark_sql, whole


def leftover_steps(survey: Survey, restored: Collection[str] = ()) -> list[Step]:
    """Return the plan's steps for cleaning up after interrupted runs, as `finish_interrupted` will do.

    Leftovers of the server's other clusters are spared, unless they concern the schemas `restored`.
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
        accounts = ", ".join(pending(survey.marks[name]))
        more = f", and those of its new accounts that have no grants: {accounts}" if accounts else ""
        steps.append(Step(f"drop {name} of an unfinished restore{more}", Reversal.FORWARD_ONLY))
    return steps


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

    A schema that was being loaded takes its unused new accounts and its parked table with it. A kept schema
    first loses its marks: MariaDB drops tables one by one, and an undo must not take the rest for complete.
    """
    if not is_ours(name):
        raise ValueError(name)
    if name.startswith(NEW_PREFIX):
        marks = read_marks(context, server, name)
        preparation = drop_sql(untouched(context, server, marks))
        if "table" in marks:
            preparation.append(f"DROP TABLE IF EXISTS {qualified(text_of(marks, 'live'), parked_name(name))}")
        end_statements(context, server, [name])
    else:
        preparation = unmark_sql(name)
    drop = f"DROP DATABASE IF EXISTS {identifier(name)}"
    server.run(context, "SET SESSION foreign_key_checks = 0", *preparation, drop, what=f"dropping {name}")


def remove_leftovers(
    context: EngineContext, server: Server, schemas: Mapping[str, Schema], spared: Collection[str] = ()
) -> list[str]:
    """Clean up after interrupted runs, and return messages about it. No swap may be half done.

    Placeholders, half-loaded temporary schemas and unneeded empty kept schemas are dropped. A schema that was
    completely restored under its own name is made live. `spared` schemas only lose their placeholders.
    """
    messages = []
    for name, schema in schemas.items():
        drop_placeholders(context, server, schema)
        if name in spared:
            continue
        if schema.loading and whole(read_marks(context, server, name)):
            context.check_lease()
            server.run(context, *unmark_sql(name), what=f"making {name} live")
            messages.append(f"schema {name} is live; an interrupted run had restored it")
        # without a marker table, only an empty schema is certainly ours
        elif name.startswith(NEW_PREFIX) and (MARK in schema.tables or schema.empty):
            context.check_lease()
            drop_ours(context, server, name)
            messages.append(f"removed {name}, which an interrupted run was loading")
        elif name.startswith(OLD_PREFIX) and not (schema.content or schema.unread):
            marks = read_marks(context, server, name)
            if not begun(marks) or obsolete(marks, schemas):
                context.check_lease()
                drop_ours(context, server, name)
    return messages
