"""Event triggers that make a load by an unprivileged role end like a replay with psql as superuser.

A dump expects a superuser: it creates extensions in the schemas of its content, and refreshes materialized
views as their owners. Functions that it calls may read tables whose rows come later. Nothing of the dump is
parsed here; instead these event triggers are active in the database while its content is loaded:

- an extension is created as soon as its schema exists, before any other content;
- rows are copied, and expressions planned, with the search path of the application and its extensions, so
  that functions find what they reference;
- in a copy, an extension's functions that reach other servers are disabled as soon as they exist;
- a CHECK that calls functions is evaluated when all rows are loaded;
- a materialized view is only recorded, and refreshed when its owner is restored.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from hasteward_sql.postgresql.facts.manifest import ExtensionEntry
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.names import AIDS_SCHEMA as SCHEMA
from hasteward_sql.postgresql.restore.model import DatabaseRestore
from hasteward_sql.postgresql.restore.scripts import copies, timescale

#: The setting in which a DO block tells the triggers which statement of the dump it runs.
STATEMENT = "hasteward.statement"
_IN_BLOCK = f"nullif(pg_catalog.current_setting('{STATEMENT}', true), '')"

#: The triggers ignore other sessions: after a run was killed, a person may load the database by hand.
_ONLY_OURS = """BEGIN
  IF NOT pg_catalog.starts_with(pg_catalog.current_setting('application_name'), 'hasteward-') THEN
    RETURN;
  END IF;"""

_CREATE_SCHEMA = f"CREATE SCHEMA {SCHEMA};\nGRANT USAGE ON SCHEMA {SCHEMA} TO PUBLIC;"
_CREATE_TABLES = f"""
CREATE TABLE {SCHEMA}.views (n serial, id oid, space name, name name);
CREATE TABLE {SCHEMA}.broken (what text);
CREATE TABLE {SCHEMA}.checked (id oid PRIMARY KEY, shown boolean NOT NULL);
CREATE TABLE {SCHEMA}.extensions (n serial, name name, space name, version text, made boolean);
CREATE TABLE {SCHEMA}.wrappers (id oid, acl aclitem[], back text);
CREATE TABLE {SCHEMA}.lent (there text, back text);
GRANT SELECT, INSERT ON {SCHEMA}.views, {SCHEMA}.broken TO PUBLIC;
GRANT SELECT ON {SCHEMA}.checked TO PUBLIC;
GRANT USAGE ON SEQUENCE {SCHEMA}.views_n_seq TO PUBLIC;
"""

#: pg_catalog comes first, as it does for psql. The last schema does not exist: it identifies the path as
#: ours, so that the path of an extension script is left alone.
_WIDEN = """
BEGIN
  RESET search_path;
  PERFORM pg_catalog.set_config('search_path', pg_catalog.concat_ws(', ', 'pg_catalog', $path,
    nullif(pg_catalog.current_setting('search_path'), ''), $extensions, 'hasteward_wide'), false);
END
"""

#: Definitions are interpreted as the dump writes them. The wider path applies to COPY, and to statements
#: that plan an expression, because the planner reads the bodies of its functions.
_PATH = f"""
DECLARE now text := pg_catalog.current_setting('search_path');
BEGIN
  IF tg_event = 'ddl_command_end' AND now = '' THEN
    PERFORM {SCHEMA}.widen();
  ELSIF tg_event = 'ddl_command_start' AND now LIKE '%hasteward_wide'
      AND tg_tag NOT IN ('CREATE INDEX', 'ALTER TABLE')
      AND NOT (tg_tag IN ('CREATE TABLE', 'CREATE FOREIGN TABLE')
        AND pg_catalog.current_query() ~ 'GENERATED ALWAYS AS [(]|PARTITION (BY|OF) ') THEN
    PERFORM pg_catalog.set_config('search_path', '', false);
  END IF;
END
"""

#: Defers a REFRESH: the view is recorded, and the statement runs on an empty view of the same name.
_VIEWS = f"""
DECLARE wanted text := pg_catalog.substring(coalesce({_IN_BLOCK}, pg_catalog.current_query()),
    'REFRESH MATERIALIZED VIEW (.*);$');
  noted {SCHEMA}.views;
BEGIN
  IF wanted IS NULL THEN
    RETURN;
  ELSIF tg_event = 'ddl_command_start' THEN
    INSERT INTO {SCHEMA}.views (id, space, name) SELECT c.oid, n.nspname, c.relname FROM pg_catalog.pg_class c
      JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = wanted::pg_catalog.regclass;
    EXECUTE pg_catalog.format('ALTER MATERIALIZED VIEW %s RENAME TO hasteward_noted', wanted);
    EXECUTE pg_catalog.format('CREATE MATERIALIZED VIEW %s AS SELECT 1 AS n WITH NO DATA', wanted);
  ELSE
    EXECUTE pg_catalog.format('DROP MATERIALIZED VIEW %s', wanted);
    SELECT * INTO noted FROM {SCHEMA}.views ORDER BY n DESC LIMIT 1;
    EXECUTE pg_catalog.format('ALTER MATERIALIZED VIEW %I.hasteward_noted RENAME TO %I',
      noted.space, noted.name);
  END IF;
END
"""

_N_CHECKS = "(SELECT count(*) FROM pg_constraint k WHERE k.conrelid = c.oid AND k.contype = 'c')"
#: With relchecks = 0 the server skips the CHECKs of a table. The count is restored while a child table is
#: created, so that it inherits them, and before a postponed CHECK is added to it.
_CHECKS = f"""
BEGIN
  IF tg_event = 'ddl_command_end' THEN
    INSERT INTO {SCHEMA}.checked SELECT DISTINCT k.conrelid, true FROM pg_constraint k
      JOIN pg_event_trigger_ddl_commands() c ON c.classid = 'pg_class'::regclass AND c.objid = k.conrelid
      WHERE k.contype = 'c' AND EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_constraint'::regclass
        AND objid = k.oid AND refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass))
      ON CONFLICT (id) DO UPDATE SET shown = true;
    IF EXISTS (SELECT FROM {SCHEMA}.checked WHERE shown) THEN
      UPDATE pg_class c SET relchecks = 0 FROM {SCHEMA}.checked WHERE id = c.oid AND shown;
      UPDATE {SCHEMA}.checked SET shown = false WHERE shown;
    END IF;
  ELSIF tg_tag = 'ALTER TABLE' THEN
    IF strpos({_IN_BLOCK}, ' CHECK (') > 0 THEN
      UPDATE pg_class c SET relchecks = {_N_CHECKS} FROM {SCHEMA}.checked WHERE id = c.oid AND relchecks = 0;
    END IF;
  ELSIF strpos(current_query(), 'INHERITS') > 0 THEN
    UPDATE {SCHEMA}.checked SET shown = true FROM pg_class c
      WHERE c.oid = id AND strpos(current_query(), quote_ident(c.relname)) > 0;
    UPDATE pg_class c SET relchecks = {_N_CHECKS} FROM {SCHEMA}.checked WHERE id = c.oid AND shown;
  END IF;
END
"""
_CHECK_ROWS = f"""
DECLARE k record; bad boolean;
BEGIN
  PERFORM {SCHEMA}.widen();
  FOR k IN SELECT conname, conrelid::regclass AS relation, pg_get_expr(conbin, conrelid) AS holds
      FROM pg_constraint JOIN {SCHEMA}.checked ON id = conrelid WHERE contype = 'c' AND convalidated LOOP
    BEGIN
      EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s WHERE NOT (%s))', k.relation, k.holds) INTO bad;
      IF bad THEN
        INSERT INTO {SCHEMA}.broken
          VALUES (format('CHECK %I of %s: not all rows pass', k.conname, k.relation));
      END IF;
    EXCEPTION WHEN OTHERS THEN
      INSERT INTO {SCHEMA}.broken VALUES (format('CHECK %I of %s: %s', k.conname, k.relation, sqlerrm));
    END;
  END LOOP;
END
"""

#: Creates the extensions in their original order, because one may need another. An extension script runs as
#: superuser and may use unqualified names, so no function or operator of the dump may exist before it.
_EXTEND = f"""
DECLARE x record;
BEGIN
  FOR x IN SELECT * FROM {SCHEMA}.extensions WHERE NOT made ORDER BY n LOOP
    EXIT WHEN x.space IS NOT NULL AND to_regnamespace(quote_ident(x.space)) IS NULL;
    IF NOT (SELECT rolsuper FROM pg_roles WHERE oid = $role::regrole)
        AND (EXISTS (SELECT FROM pg_proc WHERE proowner = $role::regrole)
        OR EXISTS (SELECT FROM pg_operator WHERE oprowner = $role::regrole)) THEN
      RAISE insufficient_privilege USING MESSAGE = 'content came before the schema of extension ' || x.name;
    END IF;
    -- what its script grants there is noted for good, with the schema's owner
    IF x.space <> 'pg_catalog' THEN
      EXECUTE format('ALTER SCHEMA %I OWNER TO CURRENT_USER', x.space);
    END IF;
    EXECUTE format('CREATE EXTENSION IF NOT EXISTS %I', x.name)
      || coalesce(' SCHEMA ' || quote_ident(x.space), '')
      || coalesce(' VERSION ' || quote_literal(x.version), '');
    IF x.space <> 'pg_catalog' THEN
      EXECUTE format('ALTER SCHEMA %I OWNER TO %s', x.space, $role);
    END IF;
    UPDATE {SCHEMA}.extensions SET made = true WHERE n = x.n;
    PERFORM {SCHEMA}.give(x.name, $role);
  END LOOP;
END
"""
_SCHEMAS = f"""
BEGIN
  IF EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE NOT in_extension) THEN
    PERFORM {SCHEMA}.extend();
  END IF;
END
"""
#: Gives an extension, with its tables and schemas, to a role.
#: ALTER EXTENSION has no OWNER TO, but every dump comments on extensions, which only the owner may do. The
#: dump also holds rows of some of their tables, and creating a foreign server needs USAGE on the wrapper.
_GIVE = f"""
DECLARE t record;
BEGIN
  UPDATE pg_extension SET extowner = whom::regrole WHERE extname = extension;
  FOR t IN SELECT c.oid::regclass AS relation, f.oid, f.fdwname, f.fdwacl, n.nspname
    FROM pg_extension x
    JOIN pg_depend d ON d.refclassid = 'pg_extension'::regclass AND d.refobjid = x.oid AND d.deptype = 'e'
    LEFT JOIN pg_class c ON d.classid = 'pg_class'::regclass AND c.oid = d.objid
      AND (c.relkind IN ('r', 'p') OR c.relkind = 'S' AND NOT EXISTS (SELECT FROM pg_depend o
        WHERE o.classid = d.classid AND o.objid = d.objid AND o.deptype IN ('a', 'i')))
    LEFT JOIN pg_foreign_data_wrapper f ON d.classid = 'pg_foreign_data_wrapper'::regclass AND f.oid = d.objid
    LEFT JOIN pg_namespace n ON d.classid = 'pg_namespace'::regclass AND n.oid = d.objid
    WHERE x.extname = extension AND (c.oid IS NOT NULL OR f.oid IS NOT NULL OR n.oid IS NOT NULL)
  LOOP
    IF t.relation IS NOT NULL THEN
      EXECUTE format('ALTER TABLE %s OWNER TO %s', t.relation, whom);
    ELSIF t.nspname IS NOT NULL THEN
      EXECUTE format('ALTER SCHEMA %I OWNER TO %s', t.nspname, whom);
    ELSIF NOT (SELECT rolsuper FROM pg_roles WHERE oid = whom::regrole) THEN
      INSERT INTO {SCHEMA}.wrappers
        VALUES (t.oid, t.fdwacl, format('REVOKE USAGE ON FOREIGN DATA WRAPPER %I FROM %s', t.fdwname, whom));
      EXECUTE format('GRANT USAGE ON FOREIGN DATA WRAPPER %I TO %s', t.fdwname, whom);
      IF $disable_file_fdw AND extension = 'file_fdw' THEN
        UPDATE pg_foreign_data_wrapper SET fdwhandler = 0, fdwvalidator = 0 WHERE oid = t.oid;
      END IF;
    END IF;
  END LOOP;
END
"""

#: Records the statements that lend privileges to the loading role, and the statements that take them back.
#: Views are refreshed by the loading role as a member of their owners, never as superuser. Views of a
#: superuser, or of a role that could become one, are transferred to the loading role meanwhile, and so are
#: their functions that are SECURITY DEFINER or have an ACL. One statement each: each locks its object.
#: The database goes to its owner meanwhile, who may have access only as pg_database_owner; it stays closed.
#: Before PostgreSQL 14 no role reads all data, so the loading role keeps such an owner's relations and
#: schemas, which it has created, until then.
_LENT = f"""
INSERT INTO {SCHEMA}.lent (there, back)
WITH o AS (SELECT r.oid, r.rolname,
    EXISTS (SELECT FROM pg_roles s WHERE s.rolsuper AND pg_has_role(r.oid, s.oid, 'MEMBER')) AS above
  FROM pg_roles r WHERE r.oid <> $role::regrole AND r.rolname !~ '^pg_' AND (r.oid = 10 OR r.oid IN
    (SELECT refobjid FROM pg_shdepend WHERE deptype = 'o' AND refclassid = 'pg_authid'::regclass
      AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database()))))
SELECT 'GRANT pg_read_all_data TO $quoted', 'REVOKE pg_read_all_data FROM $quoted'
  WHERE to_regrole('pg_read_all_data') IS NOT NULL
UNION ALL SELECT format('GRANT %I TO $quoted', rolname), format('REVOKE %I FROM $quoted', rolname)
  FROM o WHERE NOT above
UNION ALL SELECT format('ALTER DATABASE %1$I OWNER TO %2$I; REVOKE CONNECT ON DATABASE %1$I FROM %2$I;'
    ' GRANT CONNECT ON DATABASE %1$I TO $quoted', current_database(), $owner),
    format('ALTER DATABASE %I OWNER TO $quoted', current_database())
  WHERE EXISTS (SELECT FROM o WHERE NOT above AND pg_has_role(o.oid, $owner, 'USAGE'))
UNION ALL SELECT format('ALTER %s OWNER TO $quoted', what), format('ALTER %s OWNER TO %I', what, rolname)
  FROM o JOIN (
    SELECT relowner, format('MATERIALIZED VIEW %s', c.oid::regclass) FROM pg_class c
      WHERE relkind = 'm' AND oid IN (SELECT id FROM {SCHEMA}.views)
    UNION ALL SELECT proowner, format('ROUTINE %s', p.oid::regprocedure) FROM pg_proc p
      WHERE oid >= 16384 AND (prosecdef OR proacl IS NOT NULL) AND pronamespace <> '{SCHEMA}'::regnamespace
      AND NOT EXISTS (SELECT FROM pg_depend
        WHERE classid = 'pg_proc'::regclass AND objid = p.oid AND deptype = 'e')
    UNION ALL SELECT owner, what FROM (
      SELECT tableoid, oid, relowner, format('TABLE %s', oid::regclass) FROM pg_class
        WHERE relkind IN ('r', 'p', 'v') AND relpersistence <> 't' AND oid >= 16384
        AND relnamespace <> '{SCHEMA}'::regnamespace
      UNION ALL SELECT tableoid, oid, nspowner, format('SCHEMA %I', nspname) FROM pg_namespace
        WHERE nspname !~ '^pg_' AND nspname NOT IN ('information_schema', '{SCHEMA}')
      ) readable(class, id, owner, what) WHERE to_regrole('pg_read_all_data') IS NULL
      AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = class AND objid = id AND deptype = 'e')
  ) t(owner, what) ON t.owner = o.oid WHERE above;
"""

_START, _END = "ddl_command_start", "ddl_command_end"


class _Trigger(NamedTuple):
    """A function of the load, and the DDL events that call it."""

    name: str
    body: str
    #: Whether the function is SECURITY DEFINER, and so runs as the superuser.
    as_superuser: bool
    #: The command tags for each event. Without tags, the trigger fires for every command.
    events: Mapping[str, tuple[str, ...]]


_TRIGGERS = (
    _Trigger("path", _PATH, as_superuser=False, events={_START: (), _END: ()}),
    _Trigger(
        "checks",
        _CHECKS,
        as_superuser=True,
        events={
            _START: ("CREATE TABLE", "ALTER TABLE"),
            _END: ("CREATE TABLE", "CREATE FOREIGN TABLE", "ALTER TABLE"),
        },
    ),
    _Trigger(
        "views",
        _VIEWS,
        as_superuser=False,
        events={_START: ("REFRESH MATERIALIZED VIEW",), _END: ("REFRESH MATERIALIZED VIEW",)},
    ),
    _Trigger("inert", copies.DISABLE_FUNCTIONS, as_superuser=True, events={_END: ("CREATE EXTENSION",)}),
    _Trigger("schemas", _SCHEMAS, as_superuser=True, events={_END: ("CREATE SCHEMA",)}),
)


def _create_trigger(trigger: _Trigger) -> list[str]:
    """Return the statements that create a trigger's function, and an event trigger for each of its events.

    The function does nothing in sessions that are not hasteward's.
    """
    guarded = trigger.body.replace("BEGIN", _ONLY_OURS, 1)
    lines = [_create_function(trigger.name, "", "event_trigger", guarded, superuser=trigger.as_superuser)]
    for event, tags in trigger.events.items():
        when = f" WHEN TAG IN ({', '.join(literal(tag) for tag in tags)})" if tags else ""
        name = f"hasteward_{trigger.name}_{event}"
        lines += [
            f"CREATE EVENT TRIGGER {name} ON {event}{when} EXECUTE FUNCTION {SCHEMA}.{trigger.name}();",
            f"ALTER EVENT TRIGGER {name} ENABLE ALWAYS;",
        ]
    return lines


def drop_triggers() -> list[str]:
    """Return the statements that drop all event triggers of the load."""
    lines = []
    for trigger in _TRIGGERS:
        for event in trigger.events:
            lines.append(f"DROP EVENT TRIGGER IF EXISTS hasteward_{trigger.name}_{event};")
    return lines


def _create_function(name: str, arguments: str, returns: str, body: str, *, superuser: bool = False) -> str:
    """Return the statement that creates a PL/pgSQL helper of the load; SECURITY DEFINER with `superuser`."""
    # Plans are made while the catalogs are small and must serve with thousands of tables, so only index scans
    # are allowed. A sequential scan would then look so expensive that JIT would compile each statement.
    by_index = " SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off"
    options = f" SECURITY DEFINER SET search_path = pg_catalog, pg_temp{by_index}" if superuser else ""
    head = f"CREATE FUNCTION {SCHEMA}.{name}({arguments}) RETURNS {returns} LANGUAGE plpgsql{options}"
    return f"{head} AS {literal(body)};"


def needs_helper_tables(item: DatabaseRestore) -> bool:
    """Return whether the triggers may have extensions, CHECKs or views to record in their helper tables.

    Otherwise those tables are not created, because that takes as long as loading a small database.
    """
    return bool(item.entry["extensions"]) or item.may_have("functions") or item.may_have("materialized_views")


def widening(item: DatabaseRestore) -> str:
    """Return PL/pgSQL that gives the session the search path of the application and its extensions.

    A dump empties the search path, so functions with unqualified names would fail during the load.
    """
    schemas = dict.fromkeys(row["schema"] for row in item.entry["extensions"])
    return _WIDEN.replace("$extensions", _path_literal(schemas)).replace(
        "$path", _path_literal(item.search_path)
    )


def install_triggers(
    item: DatabaseRestore,
    role: str,
    *,
    privileged: bool = False,
    rows: bool = True,
    disable_file_fdw: bool = False,
) -> list[str]:
    """Return the statements with which a superuser installs the load's event triggers in the empty database.

    They set the search path, defer CHECKs and the refresh of views, and create extensions once their schemas
    exist. `role` will load the dump; `privileged` says that it is a superuser. Without `rows`, only
    definitions will be loaded. With `disable_file_fdw`, anybody may define a table of that wrapper, but
    nobody can read it.
    """
    lines = [_CREATE_SCHEMA, _create_function("widen", "", "void", widening(item))]
    needs_tables = needs_helper_tables(item)
    wanted = {"path"}
    if needs_tables:
        lines.append(_CREATE_TABLES)
    if item.copy and item.entry["extensions"]:
        wanted.add("inert")
    if needs_tables and rows:
        wanted |= {"checks", "views"}
    # A superuser can let the dump create the extensions. But a dump names no version, and TimescaleDB needs
    # the version of the backup.
    if needs_tables and (not privileged or timescale.uses(item)):
        wanted.add("schemas")
        quoted_role = literal(identifier(role))
        give = _GIVE.replace("$disable_file_fdw", str(disable_file_fdw))
        lines += [
            _create_function("give", "extension name, whom text", "void", give),
            _create_function("extend", "", "void", _EXTEND.replace("$role", quoted_role)),
            *map(_queue_extension, item.entry["extensions"]),
            f"SELECT {SCHEMA}.extend();",
        ]
    for trigger in _TRIGGERS:
        if trigger.name in wanted:
            lines += _create_trigger(trigger)
    return lines


def _extension_schema(row: ExtensionEntry) -> str | None:
    """Return the schema in which to create the extension; None if the extension creates its own."""
    # "outside" means that its schema is public, pg_catalog, or part of an extension.
    return None if row["outside"] and row["schema"] not in {"public", "pg_catalog"} else str(row["schema"])


def _path_literal(schemas: Iterable[str]) -> str:
    """Return `schemas` as an SQL literal for a search path; NULL if there are none."""
    return _literal_or_null(", ".join(map(identifier, schemas)))


def _literal_or_null(text: str | None) -> str:
    return literal(text) if text else "NULL"


def _queue_extension(row: ExtensionEntry) -> str:
    """Return the INSERT that queues an extension, which an event trigger creates once its schema exists.

    Only TimescaleDB gets its dumped version, because its catalog rows load into no other.
    """
    version = row["version"] if row["name"] == timescale.NAME else None
    values = ", ".join(map(_literal_or_null, (row["name"], _extension_schema(row), version)))
    return f"INSERT INTO {SCHEMA}.extensions (name, space, version, made) VALUES ({values}, false);"


#: Run as superuser after the load, this gives foreign-data wrappers their former privileges back. A REVOKE
#: alone would leave an ACL where there was none.
WRAPPERS_BACK = (
    f"SELECT back FROM {SCHEMA}.wrappers \\gexec\n"
    f"UPDATE pg_foreign_data_wrapper SET fdwacl = acl FROM {SCHEMA}.wrappers WHERE oid = id;\n"
)
#: Gives a new session the search path with which rows are copied.
WIDEN = f"SELECT {SCHEMA}.widen();"
#: Run as the loading role, this records each deferred CHECK that some row violates.
RUN_CHECKS = f"DO {literal(_CHECK_ROWS)};\n"
#: the number of views to refresh and of tables that `RUN_CHECKS` checks, and the violations that it has found
FINDINGS = (
    f"SELECT json_build_object('views', (SELECT count(*) FROM {SCHEMA}.views),"
    f" 'checked', (SELECT count(*) FROM {SCHEMA}.checked),"
    f" 'broken', (SELECT coalesce(json_agg(what), '[]') FROM {SCHEMA}.broken))"
)
#: The views that could not be refreshed.
UNPOPULATED = (
    f"SELECT coalesce(json_agg(format('%I.%I', space, name) ORDER BY n), '[]') FROM {SCHEMA}.views v"
    " JOIN pg_class c ON c.oid = v.id WHERE NOT c.relispopulated"
)


def enable_refresh(role: str, owner: str) -> str:
    """Return the script that lets `role` refresh the materialized views, after `drop_triggers`.

    A superuser runs it after all owners are restored. `owner` is the owner of the database. `role` is "" if
    the superuser itself loads the dump, and so needs no privileges lent.
    """
    lines = []
    if role:
        quoted = identifier(role)
        lend = _LENT.replace("$role", literal(quoted)).replace("$quoted", quoted)
        lend = lend.replace("$owner", literal(owner))
        # Each row of `lent` has a statement that lends a privilege (there), and one that takes it back.
        lines += [lend, f"SELECT there FROM {SCHEMA}.lent \\gexec"]
    return "\n".join([*lines, ""])


def refresh(views: Iterable[str] = (), *, analyse: bool = False) -> str:
    """Return the script that refreshes the materialized `views`, with the application's search path.

    Without `views`, it refreshes all whose refresh the load has deferred, in the order of the dump, and
    continues after errors. Only then does `analyse` apply, which runs ANALYZE on each.
    """
    statements = [f"REFRESH MATERIALIZED VIEW {name};" for name in views]
    if statements:
        return "\n".join([WIDEN, *statements, ""])
    commands = ["format('REFRESH MATERIALIZED VIEW %I.%I', space, name)"]
    if analyse:
        commands.append("format('ANALYZE %I.%I', space, name)")
    for_each_view = f"SELECT {', '.join(commands)} FROM {SCHEMA}.views ORDER BY n \\gexec"
    return f"{WIDEN}\n\\set ON_ERROR_STOP 0\n{for_each_view}\n"


def remove_triggers(superuser: str, *, lent: bool = False, tables: bool = True) -> list[str]:
    """Return the statements of `drop_triggers` and `remove_helpers`, which end an interrupted load."""
    return [*drop_triggers(), *remove_helpers(superuser, lent=lent, tables=tables)]


def remove_helpers(superuser: str, *, lent: bool = False, tables: bool = True) -> list[str]:
    """Return the statements with which a superuser removes the load's helper schema, after `drop_triggers`.

    If the helper `tables` exist, the deferred CHECKs are enabled again. `lent` says that an unprivileged role
    has loaded the dump: it loses the privileges that it was lent, and its extensions go to `superuser`.
    """
    lines = []
    if tables:
        lines.append(f"UPDATE pg_class c SET relchecks = {_N_CHECKS} FROM {SCHEMA}.checked WHERE id = c.oid;")
    if tables and lent:
        quoted_superuser = literal(identifier(superuser))
        lines += [
            f"SELECT back FROM {SCHEMA}.lent \\gexec",
            f"SELECT {SCHEMA}.give(name, {quoted_superuser}) FROM {SCHEMA}.extensions WHERE made;",
        ]
    return [*lines, f"DROP SCHEMA {SCHEMA} CASCADE;"]
