"""Lists and discards what restores and undos have left in a server."""

from __future__ import annotations

import re
from collections.abc import Sequence

from hasteward import (
    DataOperation,
    EngineContext,
    Hint,
    KeptData,
    KeptKind,
    Refused,
    Suggestion,
    Warned,
    end_orphans,
    require_listed,
)
from hasteward_sql.mysql.collect.catalog import NEW_PREFIX, OLD_PREFIX, is_ours, read_crossings
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.collect.history import Recorder, Survey, read_survey
from hasteward_sql.mysql.collect.lock import locked
from hasteward_sql.mysql.collect.marks import interrupted_runs, mark_text, unmark_sql
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.restore.server.admission import admit_unforced
from hasteward_sql.mysql.restore.server.cleanup import drop_ours
from hasteward_sql.mysql.restore.server.parking import unpark
from hasteward_sql.mysql.restore.server.write_barriers import has_barrier_triggers, remove_barriers

_KEPT_NAME = re.compile(rf"{OLD_PREFIX}\d{{8}}T\d{{6}}Z_(?P<live>.+)", re.IGNORECASE)
_VIEWS = (
    f"SELECT {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')}, {as_hex('VIEW_DEFINITION')}"  # noqa: S608 - constants
    " FROM information_schema.VIEWS WHERE VIEW_DEFINITION LIKE '%hasteward%'"
)


def list_kept(context: EngineContext, server: Server) -> tuple[KeptData, ...]:
    """List what restores have left in this cluster: replaced, leftover and incomplete schemas."""
    return _kept_data(read_survey(context, server))


def _kept_data(survey: Survey) -> tuple[KeptData, ...]:
    """Describe each schema that a restore has left, unless it belongs to another cluster on this server."""
    listed = []
    for name, marks in survey.marks.items():
        schema = survey.schemas[name]
        kind = KeptKind.LEFTOVER if name.startswith(NEW_PREFIX) else KeptKind.REPLACED
        live = mark_text(marks, "live")
        if schema.loading:
            live = name
            kind = KeptKind.INCOMPLETE
        subject = survey.restores.subjects.get(mark_text(marks, "run"))
        if not survey.share.owns(live or _former_name(name), subject):
            continue
        origin = _describe_origin(live, mark_text(marks, "table"))
        size = sum(schema.sizes[table] for table in schema.content)
        run = mark_text(marks, "run")
        caution = survey.restores.caution(run) if kind is KeptKind.REPLACED else ""
        listed.append(KeptData(name, origin, run, mark_text(marks, "job"), kind, size, caution=caution))
    return tuple(listed)


def _describe_origin(schema: str, table: str) -> str:
    """Say which table or schema some kept data comes from. Both names may be empty."""
    if table:
        return f"table {schema}.{table}"
    if schema:
        return f"schema {schema}"
    return "a restore"


def _former_name(name: str) -> str:
    """Return "shop" for a kept schema ``hasteward_old_20260102T030405Z_shop``; "" for any other name.

    This identifies a kept schema that has lost its marker table.
    """
    match = _KEPT_NAME.fullmatch(name)
    return match["live"] if match else ""


def discard(
    context: EngineContext, server: Server, chosen: Sequence[KeptData], *, grouped: bool = False
) -> None:
    """Drop the `chosen` kept schemas. An incomplete live schema only loses its marks and write barriers.

    `grouped` says that the caller checks the other Galera members.
    """
    admit_unforced(context, server, DataOperation.DISCARD, grouped=grouped)
    with locked(context, server) as held:
        survey = read_survey(held, server)
        require_listed(chosen, _kept_data(survey))
        check_unneeded(held, server, survey, chosen)
        end_orphans(held, server.place)
        # write the record first, because some runs are known only by what they have kept
        Recorder(held, server, survey).unchanged()
        for data in chosen:
            held.check_lease()
            if data.kind is KeptKind.INCOMPLETE:
                if has_barrier_triggers(survey.schemas[data.name]):
                    text = f"the tables of {data.name} are opened for writes, but may lack rows and triggers"
                    held.reporter.emit(Warned("restore.incomplete", text))
                unpark(held, server)
                remove_barriers(held, server, {data.name: data.name})
                server.run(held, *unmark_sql(data.name), what=f"removing the mark of {data.name}")
            else:
                drop_ours(held, server, data.name)


def check_unneeded(
    context: EngineContext, server: Server, survey: Survey, chosen: Sequence[KeptData]
) -> None:
    """Raise Refused if an interrupted swap, a live foreign key or a live view needs any of `chosen`."""
    # each of the server's clusters can have an interrupted swap
    for run in interrupted_runs(survey.kept, survey.loading):
        runs = {run} | {kept.run for kept in survey.kept if kept.of == run}
        if needed := [data.name for data in chosen if data.run in runs]:
            other_way = "" if len(runs) > 1 else "; or restore again"  # not after an interrupted undo
            raise Refused(
                f"an interrupted swap still needs {', '.join(needed)}; nothing was discarded",
                hint=Hint(Suggestion("undo", arguments=[run]), f"   # with the same options{other_way}"),
                code="discard.needed",
            )
    dropped = {data.name for data in chosen if data.kind is not KeptKind.INCOMPLETE}
    for key in read_crossings(context, server):
        if key.target in dropped and not is_ours(key.schema):
            raise Refused(
                f"foreign key {key}; nothing was discarded",
                hint="drop that key, or let it refer to a live table",
                code="discard.needed",
            )
    if dropped:
        _check_unused_by_views(context, server, dropped)


def _check_unused_by_views(context: EngineContext, server: Server, dropped: set[str]) -> None:
    """Raise Refused if a live view uses any of the schemas that are about to be `dropped`."""
    # the server stores a view with every name quoted and qualified
    for schema, view, query in server.rows(context, _VIEWS):
        used = sorted(name for name in dropped if f"{identifier(name)}." in str(query))
        if used and not is_ours(str(schema)):
            raise Refused(
                f"view {schema}.{view} uses {', '.join(used)}; nothing was discarded",
                hint="drop that view, or let it refer to a live table",
                code="discard.needed",
            )
