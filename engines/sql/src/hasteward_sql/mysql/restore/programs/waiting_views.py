"""Creates the views that had to wait for objects in other schemas."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import groupby
from operator import itemgetter

from hasteward import EngineContext, Lack, LackKind, RunFailed, SkippedObject
from hasteward_sql.mysql.collect.catalog import Schema, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.lacks import report_lack, server_words
from hasteward_sql.mysql.collect.views import (
    invalid_views_in,
    view_names_in,
    view_statements_in,
    with_drop_view,
)
from hasteward_sql.mysql.facts.charsets import CODECS
from hasteward_sql.mysql.facts.compatibility import strip_sandbox
from hasteward_sql.mysql.facts.quoting import use
from hasteward_sql.mysql.facts.rejections import rejection_in
from hasteward_sql.mysql.facts.scanner import scan
from hasteward_sql.mysql.restore.programs.activation import (
    is_missing_object,
    with_allowed_definers,
    with_user_as_definer,
)
from hasteward_sql.mysql.restore.programs.invalid_views import create_invalid_views

#: the statement that creates each view, by schema and name
_ViewStatements = dict[tuple[str, str], bytes]


def complete_views(context: EngineContext, server: Server, pending: Mapping[str, bytes]) -> None:
    """Create the views that `activate` has left out, and report any that fail. `pending` has them by schema.

    No view can be built on a view whose definer is missing or has no privileges yet. So all views are first
    created with the user as their definer, and get their real definers in the reverse order.
    """
    if not pending:
        return
    pending = {
        schema: with_allowed_definers(server, strip_sandbox(views)) for schema, views in pending.items()
    }
    statements: _ViewStatements = {}
    for schema, views in pending.items():
        statements |= {(schema, name): sql for name, sql in view_statements_in(views).items()}
    schemas, created = _create_in_rounds(context, server, pending, statements)
    in_order_of_creation = created | statements
    if _restore_definers(context, server, in_order_of_creation):
        schemas = read_schemas(context, server)
    for schema, views in pending.items():
        create_invalid_views(context, server, schema, invalid_views_in(views))
        missing = [name for name in view_names_in(views) if name not in schemas[schema].views]
        for name in missing:
            _create_or_skip(context, server, schema, name, statements[schema, name])


def _create_in_rounds(
    context: EngineContext, server: Server, pending: Mapping[str, bytes], statements: _ViewStatements
) -> tuple[dict[str, Schema], _ViewStatements]:
    """Load the `pending` views of each schema until a round adds none, because views may need each other.

    Return the server's schemas afterwards, and the `statements` of the created views in order of creation.
    """
    created: _ViewStatements = {}
    previous_count = -1
    while True:
        for schema, views in pending.items():
            server.load(
                context,
                [with_user_as_definer(server, views)],
                what=f"views of {schema}",
                schema=schema,
                force=True,
            )
        schemas = read_schemas(context, server)
        for (schema, name), sql in statements.items():
            if name in schemas[schema].views:
                created[schema, name] = sql
        count = sum(len(schemas[schema].views) for schema in pending)
        if count <= previous_count:
            return schemas, created
        previous_count = count


def _restore_definers(context: EngineContext, server: Server, statements: _ViewStatements) -> bool:
    """Give the views their real definers, after all were created as the user. Return whether any needed it.

    No view can be built on a view whose definer is missing or lacks privileges. `statements` are in order of
    creation, so in reverse each view is recreated while the views below it are still the user's.
    """
    of_others = [
        (schema, sql)
        for (schema, _), sql in reversed(statements.items())
        if with_user_as_definer(server, sql) != sql
    ]
    for schema, group in groupby(of_others, itemgetter(0)):
        replacements = [with_drop_view(sql) for _, sql in group]
        server.load(
            context, replacements, what=f"definers of the views of {schema}", schema=schema, force=True
        )
    return bool(of_others)


def _create_or_skip(context: EngineContext, server: Server, schema: str, view: str, sql: bytes) -> None:
    """Create a single view. If the server rejects it, record it as skipped or lacking, with the reason."""
    try:
        server.load(context, [sql], what=f"view {schema}.{view}", schema=schema, short=True)
    except RunFailed as error:
        rejection = rejection_in(error)
        is_skipped = server.omissions.allowed and server.omissions.lists_all_views
        if is_skipped and rejection is None and not is_missing_object(error):
            raise
        reason = rejection.reason if rejection else server_words(error)
        *_, create = scan([sql])
        text = create.data.decode(CODECS.get(create.dialect.charset, "utf-8"), "replace").strip()
        remedy = f"{use(schema)}; {text}"
        if is_skipped:
            server.omissions.skip(SkippedObject(schema, "view", view, reason, remedy))
        else:
            report_lack(context, server, Lack(LackKind.OBJECT, f"view {view} in {schema}", reason, remedy))
