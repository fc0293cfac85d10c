"""The transaction that exchanges the rows of a live table, for a restore and for its undo. Pure.

The table itself stays, so views, privileges and publications need no care. Its triggers and rules are
disabled meanwhile. The foreign keys into it are dropped and added again: nothing cascades, the server itself
looks for orphans, and no superuser is needed. Other sessions see none of this.

A "holder" is a table in a schema of its own that holds the incoming rows, or the kept rows.

Rows are deleted, because after TRUNCATE a transaction with an older snapshot would see an empty table. Only a
damaged table is truncated, since its rows cannot be read.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from hasteward import HastewardError, Refused, outdated
from hasteward_sql.postgresql.facts.errors import SERVER_TROUBLE, WITHOUT_VALUES, without_values
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.table.links import Link, as_owner, execute, with_application_path
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.restore.scripts.databases import require
from hasteward_sql.postgresql.restore.table.existing_table import FAMILY, ExistingTable

LOCK_SECONDS = 30
_ORPHANS = "23503"
_ALTERED = "HW002"
_STOPPED = re.compile(r"<stopped (\w{5}) (.*?)</stopped>", re.DOTALL)
_KEPT_ROWS = re.compile(r"<kept (\d+)>")

#: An application may lock these tables in any order. So we hold one table only briefly while we wait for the
#: next, and otherwise start again with the busy table. The first wait is long enough to cancel an autovacuum.
_LOCK = """
DECLARE names text[] := ARRAY[{names}]; name text; attempts int := 0;
  readable text[] := ARRAY[{readable}]::text[];
  deadline timestamptz := clock_timestamp() + interval '{seconds} s';
BEGIN
  LOOP
    attempts := attempts + 1;
    BEGIN
      SET LOCAL lock_timeout = '3s';
      FOREACH name IN ARRAY names LOOP
        EXECUTE concat('LOCK TABLE ', name, CASE WHEN name = ANY (readable) THEN ' IN EXCLUSIVE MODE' END);
        PERFORM set_config('lock_timeout', least(10 * attempts, 500)::text, true);
      END LOOP;
      EXIT;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
      IF clock_timestamp() > deadline THEN
        RAISE lock_not_available USING MESSAGE = format('table %s stayed locked for {seconds} s', name);
      END IF;
      names := name || array_remove(names, name);
      PERFORM pg_sleep(random() / 5);
    END;
  END LOOP;
  SET LOCAL lock_timeout = '{seconds}s';
END
"""
_ENABLE = """CASE {} WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' WHEN 'O' THEN 'ENABLE'
  ELSE 'DISABLE' END"""
#: Runs `code` while tables are altered. Each of the `switches` has a table, a change, and the way back.
_WHILE_ALTERED = """
DECLARE switch record; statement text; afterwards text[] := ARRAY[]::text[]; family oid[] := array({family});
BEGIN
  FOR switch IN SELECT * FROM ({switches}) switches(target, change, back) LOOP
    EXECUTE format('ALTER TABLE %s %s', switch.target, switch.change);
    afterwards := afterwards || format('ALTER TABLE %s %s', switch.target, switch.back);
  END LOOP;
  {code}
  FOREACH statement IN ARRAY afterwards LOOP EXECUTE statement; END LOOP;
END;
"""
#: The table must neither react to rows nor hide them. A superuser's session has the role of a replica, so the
#: triggers that check foreign and deferrable keys have to be enabled for it.
_WITHOUT_REACTIONS = f"""
SELECT 'ONLY ' || tgrelid::regclass,
  format('%s TRIGGER %I', CASE WHEN checks_key THEN 'ENABLE ALWAYS' ELSE 'DISABLE' END, tgname),
  format('%s TRIGGER %I', {_ENABLE.format("tgenabled")}, tgname)
FROM pg_trigger, LATERAL (SELECT EXISTS (SELECT FROM pg_constraint k
  WHERE k.oid = tgconstraint AND contype <> 't')) c(checks_key)
WHERE tgrelid = ANY (family) AND CASE WHEN checks_key
  THEN tgenabled <> 'O' OR current_setting('session_replication_role') = 'replica' ELSE tgenabled <> 'D' END
UNION ALL SELECT ev_class::regclass::text, format('DISABLE RULE %I', rulename),
  format('%s RULE %I', {_ENABLE.format("ev_enabled")}, rulename)
FROM pg_rewrite WHERE ev_class = ANY (family)
UNION ALL SELECT oid::regclass::text, 'NO FORCE ROW LEVEL SECURITY', 'FORCE ROW LEVEL SECURITY'
FROM pg_class WHERE oid = ANY (family) AND relforcerowsecurity
"""
#: Old rows need not satisfy a check that is NOT VALID, but the server would take them for new rows.
_WITHOUT_UNVALIDATED_CHECKS = """
SELECT conrelid::regclass, format('DROP CONSTRAINT %I', conname),
  format('ADD CONSTRAINT %1$I %2$s; COMMENT ON CONSTRAINT %1$I ON %3$s IS %4$L', conname,
    pg_get_constraintdef(oid), conrelid::regclass, obj_description(oid, 'pg_constraint'))
FROM pg_constraint WHERE conrelid = ANY (family) AND contype IN ('c', 'n') AND NOT convalidated
  AND coninhcount = 0
"""
#: An error is raised anew, because its detail, and in some classes its message, has the values of a row.
_REPLACE_ROWS = """
DECLARE inserted bigint;
BEGIN
  {moving}
  IF inserted <> {expected_rows} THEN
    RAISE data_corrupted USING MESSAGE = 'the loaded rows are incomplete, as after a crash of the server';
  END IF;
EXCEPTION WHEN OTHERS THEN
  IF sqlstate ~ {server_trouble} THEN RAISE USING ERRCODE = sqlstate, MESSAGE = sqlerrm; END IF;
  RAISE '<stopped % %</stopped>', sqlstate, CASE WHEN sqlstate ~ {without_values} THEN sqlerrm ELSE '' END;
END;
"""
#: Counts the kept rows from statistics: the holder belongs to the owner, so a superuser must not query it.
_REPORT_KEPT = """
SELECT '<kept ' || pg_stat_get_xact_tuples_inserted({oid}) || '>' WHERE current_setting('track_counts')::bool;
"""
#: Goes by the size of the files, because a superuser must not query the owner's table.
_NOTE_IF_EMPTY = "SELECT sum(pg_relation_size(id)) = 0 AS was_empty FROM ({family}) family \\gset\n"
#: Takes back what default privileges have granted.
_REVOKE = """
SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', object,
  coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
  LATERAL (VALUES (c.oid::regclass::text, relacl), ('SCHEMA ' || n.oid::regnamespace, nspacl)) o(object, acl),
  aclexplode(acl)
WHERE c.oid = {oid} AND grantee <> relowner \\gexec
"""


def create_holder(table: ExistingTable, name: QualifiedName) -> str:
    """Return the statement that creates a table to hold loaded or kept rows of `table`.

    Values of the application's types are text there, so that its migrations can alter and drop those types.
    The holder is unlogged, because its rows would stop the subscribers of a publication of all tables.
    """
    columns = []
    for column in table.columns:
        stored_type = column.type if column.is_built_in else "text"
        columns.append(f"{identifier(column.name)} {stored_type}")
    return f"CREATE UNLOGGED TABLE {name.sql} ({', '.join(columns)});\n"


@dataclass(frozen=True, slots=True)
class RowExchange:
    """Replaces the rows of `table` by those of the table `incoming`, which is then dropped.

    The live rows go into the new table `kept`, unless that is None. `scratch` is the schema through which a
    superuser runs statements as the table's owner; "" for another login.
    """

    table: ExistingTable
    incoming: QualifiedName
    kept: QualifiedName | None
    scratch: str
    expected_rows: int | None = None
    is_damaged: bool = False

    @property
    def incoming_rows(self) -> str:
        """A query for the incoming rows, with the names and types of the table's columns."""
        values = []
        for column in self.table.columns:
            name = identifier(column.name)
            values.append(name if column.is_built_in else f"{name}::{column.type} AS {name}")
        return f"SELECT {', '.join(values)} FROM {self.incoming.sql}"

    def script(self, *, when_locked: str = "") -> str:
        """Return the psql script that replaces the rows. It must run in one transaction at READ COMMITTED.

        It locks the tables, drops the foreign keys into the table so that nothing cascades, moves the rows
        with triggers and rules disabled, and adds the keys again, which finds orphans. The script
        `when_locked` runs before any row moves, when the table's owner can read both sets of rows.
        """
        table = self.table
        incoming = self.incoming
        moving = self._while_altered(_WITHOUT_UNVALIDATED_CHECKS, self._move_rows())
        moving = self._while_altered(_WITHOUT_REACTIONS, as_owner(self.scratch, table.name, moving))
        statements = [
            "\\set SHOW_CONTEXT never\n",
            "SET LOCAL jit = off; SET LOCAL extra_float_digits = 3; SET LOCAL xmloption = content;\n",
            "SET LOCAL row_security = off; SET CONSTRAINTS ALL IMMEDIATE;\n",
            self._lock(),
            _stop_unless(table.is_unchanged, _ALTERED, ""),
            self._hand_to_owner(incoming),
            f"ALTER TABLE {incoming.sql} DISABLE ROW LEVEL SECURITY;\n",
            when_locked,
            _NOTE_IF_EMPTY.format(family=FAMILY.format(oid=table.oid)),
        ]
        if self.kept:
            statements.append(self._create_kept(self.kept))
        statements += [link.remove(self.scratch) for link in table.links]
        statements.append(f"DO {literal(moving)};\n")
        statements += [self._add_key(link) for link in table.links]
        statements.append(f"DROP TABLE {incoming.sql};\nDROP SCHEMA {identifier(incoming.schema)};\n")
        if self.kept:
            statements.append(self._close_kept(self.kept))
        return "".join(statements)

    def refusal(self, error: HastewardError, *, rows_at: str) -> Refused | None:
        """Translate ``<stopped SQLSTATE reason</stopped>`` in the script's `error` into a refusal; else None.

        `rows_at` tells the user where to find the rows that could not be put in.
        """
        stopped = _STOPPED.search(error.message)
        if stopped is None:
            return None
        state, reason = stopped.groups()
        if state == _ALTERED:
            return outdated(f"somebody has altered table {self.table}")
        if state == _ORPHANS:
            return Refused(
                f"replacing the rows of {self.table} would leave orphans: {reason}; nothing was changed",
                hint=f"restore the parents or remove the children, or copy the rows yourself: {rows_at}",
                code="restore.orphans",
            )
        return Refused(
            f"table {self.table} rejects the rows: {without_values(state, reason)}; nothing was changed",
            hint=f"remove the cause, or copy the rows yourself: {rows_at}",
            code="restore.rows_rejected",
        )

    def _while_altered(self, switches: str, code: str) -> str:
        """Return PL/pgSQL that alters the table and its partitions, runs `code`, and reverts the changes.

        `switches` is a query whose rows each have a table, an ALTER TABLE action, and the reverse action.
        """
        return _WHILE_ALTERED.format(family=FAMILY.format(oid=self.table.oid), switches=switches, code=code)

    def _lock(self) -> str:
        """Return the SQL that locks the table, the incoming rows, and tables linked by foreign keys.

        The parents, which the table refers to, stay readable.
        """
        names = [self.table.name]
        for link in self.table.links:
            names += [link.table, link.other]
        # A transaction that locks a parent's row and then waits for the table would deadlock with our INSERT.
        parents = [parent for parent in self.table.parents if parent not in names]
        code = _LOCK.format(
            names=_literals([*parents, *names, self.incoming]),
            readable=_literals(parents),
            seconds=LOCK_SECONDS,
        )
        return f"DO {literal(code)};\n"

    def _hand_to_owner(self, holder: QualifiedName) -> str:
        """Return the SQL that gives `holder` and its schema to the live table's owner, who moves the rows.

        `holder` is the side table with the incoming rows, or with the replaced rows.
        """
        owner = identifier(self.table.owner)
        return (
            f"ALTER SCHEMA {identifier(holder.schema)} OWNER TO {owner};\n"
            f"ALTER TABLE {holder.sql} OWNER TO {owner};\n"
        )

    def _create_kept(self, kept: QualifiedName) -> str:
        """Return the SQL that creates the table for the replaced rows, accessible only to the table's owner.

        If a publication covers all tables, it stays unlogged for now, because its rows would stop
        subscribers.
        """
        script = f"CREATE SCHEMA {identifier(kept.schema)};\n{create_holder(self.table, kept)}"
        if not self.table.publishes_new_tables:
            # Done while it is empty, so that the rows need not be written a second time.
            script += f"ALTER TABLE {kept.sql} SET LOGGED;\n"
        return script + self._hand_to_owner(kept) + _REVOKE.format(oid=kept.oid)

    def _close_kept(self, kept: QualifiedName) -> str:
        """Return the SQL that finishes the table `kept`, once the replaced rows have been copied into it.

        It prints their number and makes them durable. If the live table has row security, `kept` gets it
        without any policy, so that only roles that bypass it can read the rows.
        """
        script = _REPORT_KEPT.format(oid=kept.oid)
        script += f"ALTER TABLE {kept.sql} SET LOGGED;\n"
        if self.table.has_row_security:
            script += f"ALTER TABLE {kept.sql} ENABLE ROW LEVEL SECURITY;\n"
        if self.table.forces_row_security:
            script += f"ALTER TABLE {kept.sql} FORCE ROW LEVEL SECURITY;\n"
        return script

    def _move_rows(self) -> str:
        """Return PL/pgSQL that copies the live rows to `kept`, deletes them, and inserts the new rows.

        The kept and incoming tables store values of the application's types as text, so those are converted.
        """
        live = self.table.name
        kept_values = []
        names = []
        new_values = []
        for column in self.table.columns:
            name = identifier(column.name)
            # IS NULL would also be true of a composite value whose fields are all NULL
            as_text = f"CASE pg_catalog.num_nulls({name}) WHEN 0 THEN pg_catalog.format('%s', {name}) END"
            kept_values.append(name if column.is_built_in else as_text)
            if not column.is_generated:
                names.append(name)
                new_values.append(name if column.is_built_in else f"{name}::{column.type}")
        keeping = ""
        if self.kept:
            keeping = execute(f"INSERT INTO {self.kept.sql} SELECT {', '.join(kept_values)} FROM {live.sql}")
        target = f"{live.sql} ({', '.join(names)})" if names else live.sql
        new_rows = f"SELECT {', '.join(new_values)} FROM {self.incoming.sql}"
        statements = [
            execute(f"TRUNCATE {live.sql}" if self.is_damaged else f"DELETE FROM {live.sql}"),
            execute(f"INSERT INTO {target} OVERRIDING SYSTEM VALUE {new_rows}"),
            "GET DIAGNOSTICS inserted = ROW_COUNT;",
        ]
        # The rows are kept outside the EXCEPTION block of _REPLACE_ROWS. That is a subtransaction with a
        # later id, so `discard` would take them for rows that were written after the restore.
        return with_application_path(live.oid, keeping) + _REPLACE_ROWS.format(
            moving=with_application_path(live.oid, "\n".join(statements)),
            expected_rows="NULL" if self.expected_rows is None else self.expected_rows,
            server_trouble=literal(SERVER_TROUBLE),
            without_values=literal(f"^({'|'.join(WITHOUT_VALUES)})"),
        )

    def _add_key(self, link: Link) -> str:
        """Return the SQL that adds a foreign key again, and aborts the transaction if it has orphans.

        A key that was NOT VALID is first added as valid, to check its rows too, and then put back as it was.
        It is not checked if the table was empty, as after the restore of a backup that could not read it:
        no row can then lose its parent.
        """
        checked = replace(link, statement=re.sub(r" NOT VALID;\n\Z", ";\n", link.statement))
        reason = f"{link} refers to rows that would be gone"
        script = checked.make(self.scratch) + _stop_unless(f"{checked.state} = 'made'", _ORPHANS, reason)
        if checked == link:
            return script
        check = f"\\if :was_empty\n\\else\n{script}{checked.remove(self.scratch)}\\endif\n"
        return check + link.statement + link.comment


def kept_rows(output: str) -> int | None:
    """Return the number of rows that the script has kept, from its `output`."""
    report = _KEPT_ROWS.search(output)
    return int(report[1]) if report else None


def _literals(names: list[QualifiedName]) -> str:
    """Return the distinct table `names` as a comma-separated list of SQL string literals."""
    return ", ".join(literal(name.sql) for name in dict.fromkeys(names))


def _stop_unless(condition: str, state: str, reason: str) -> str:
    """Return a statement that fails unless `condition` holds, with a message for `RowExchange.refusal`."""
    return require(condition, f"<stopped {state} {reason}</stopped>") + "\n"
