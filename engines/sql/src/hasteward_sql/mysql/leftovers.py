"""Names and removes what runs have left under names of ours."""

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
    """What `finish_interrupted` will do, for a plan that changes the schemas `restored`."""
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
    """Read with the lock what a plan has read without. Refused if another run has worked in between."""
    survey = read_survey(context, server)
    survey.restores.require_unchanged(planned.restores)
    if not set(leftover_steps(survey)) <= set(leftover_steps(planned)):
        raise outdated("another run has left something in the server")
    return survey


def drop_ours(context: EngineContext, server: Server, name: str) -> None:
    """The only way in which a schema with tables is dropped.

    MariaDB drops them one by one, so a kept schema first loses the marks that let an undo take it for whole.
    """
    if not is_ours(name):
        raise ValueError(name)
    if name.startswith(NEW_PREFIX):
        marks = read_marks(context, server, name)
        first = drop_sql(untouched(context, server, marks))
        if "table" in marks:
            first.append(f"DROP TABLE IF EXISTS {qualified(text_of(marks, 'live'), parked_name(name))}")
        end_statements(context, server, [name])
    else:
        first = unmark_sql(name)
    drop = f"DROP DATABASE IF EXISTS {identifier(name)}"
    server.run(context, "SET SESSION foreign_key_checks = 0", *first, drop, what=f"dropping {name}")


def remove_leftovers(
    context: EngineContext, server: Server, schemas: Mapping[str, Schema], spared: Collection[str] = ()
) -> list[str]:
    """Call it when no swap is half done. Returns messages."""
    messages = []
    for name, schema in schemas.items():
        drop_placeholders(context, server, schema)
        if name in spared:
            continue
        if schema.loading and whole(read_marks(context, server, name)):
            context.check_lease()
            server.run(context, *unmark_sql(name), what=f"making {name} live")
            messages.append(f"schema {name} is live; an interrupted run had restored it")
        # without a marker table, only an empty one is certainly ours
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
