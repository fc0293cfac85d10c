"""Moves sequences past the numbers that rows still hold, so that the application gets no duplicate. Pure.

A sequence feeds the columns whose default is its next value, and the column that owns it. Their numbers are
also held by the foreign keys into them: a new row with the number of a lost row would inherit its children.
A sequence with CYCLE repeats its numbers by design, and stays as it is.

The dump of a whole database is consistent, so a sequence that is behind was behind in the source too. An
application may want that, for example to restart its invoice numbers each year. So when a whole database is
restored, only the numbers in keys count.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

import re
from collections.abc import Iterable

from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.facts.table.links import Link, with_application_path

_NOTES = "coalesce(current_setting('hasteward.sequences', true), '')"
#: The reports of several databases have to fit into what a stream keeps of its output.
_NOTE_BYTES = 3000
#: A default as the server prints it; the number may be cast, but nothing is computed from it.
_NEXTVAL = literal("^[(]*nextval[(]'([^']|'')*'::regclass[)]([)]::[a-z]+)*$")

#: Runs `_ADVANCE` once for each sequence, with the columns to read. A valid foreign key holds no number that
#: its parent lacks, so its column is not read. A domain has the output function of its base type.
_EACH_SEQUENCE = """
WITH RECURSIVE fed(sequence, relation, name) AS (
  SELECT seqrelid, attrelid, attname FROM pg_sequence
    JOIN pg_depend ON (classid, objid, refclassid) = ('pg_class'::regclass, seqrelid, 'pg_class'::regclass)
    JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid) WHERE NOT atthasdef
  UNION ALL SELECT seqrelid, attrelid, attname FROM pg_sequence
    JOIN pg_depend ON (refclassid, refobjid) = ('pg_class'::regclass, seqrelid)
    JOIN pg_attrdef d ON (d.tableoid, d.oid) = (classid, objid)
    JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
    WHERE CASE attgenerated WHEN '' THEN pg_get_expr(adbin, 0) ~ {nextval} END
  UNION ALL SELECT seqrelid, attrelid, attname FROM pg_sequence
    JOIN pg_depend ON (refclassid, refobjid) = ('pg_class'::regclass, seqrelid)
    JOIN pg_type t ON (t.tableoid, t.oid) = (classid, objid)
    JOIN pg_attribute ON atttypid = t.oid WHERE NOT atthasdef AND typdefault ~ {nextval}),
links(parent, parent_column, child, child_column, may_differ) AS MATERIALIZED (
  SELECT confrelid, p.attname, conrelid, c.attname, NOT convalidated
    FROM pg_constraint, unnest(confkey, conkey) k(referred, own), pg_attribute p, pg_attribute c
    WHERE contype = 'f'
      AND (p.attrelid, p.attnum, c.attrelid, c.attnum) = (confrelid, referred, conrelid, own)
  UNION ALL SELECT inhparent, NULL, inhrelid, NULL, NULL
    FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE relispartition
  {missing_keys}),
held(sequence, relation, name, is_read) AS (
  SELECT *, true FROM fed
  UNION SELECT sequence, child, coalesce(child_column, name), coalesce(may_differ, is_read)
    FROM held JOIN links ON parent = relation AND coalesce(parent_column, name) = name)
SELECT format('DO %L', format('DECLARE counter regclass := %s; holders json := %L; keys_only bool := %L;',
  sequence, json_agg(json_build_array(relation, attnum)), {keys_only}) || {advance})
FROM held JOIN pg_sequence ON seqrelid = sequence JOIN pg_class c ON c.oid = relation
  JOIN pg_attribute ON (attrelid, attname) = (relation, name) JOIN pg_type t ON t.oid = atttypid
WHERE is_read AND NOT seqcycle AND relkind = 'r' AND relpersistence <> 't'
  AND typoutput = ANY ('{{int2out, int4out, int8out, numeric_out}}'::regproc[])
GROUP BY sequence HAVING bool_or({is_restored}) ORDER BY sequence \\gexec
"""

#: Sets `number` to the answer to `question`. Planning a query calls the functions in the table's indexes, so
#: a superuser asks as the table's owner, in a function that cannot switch back. The rollback takes back
#: whatever such code has set or created, and releases the table's lock.
_READ = f"""
BEGIN
  SET LOCAL row_security = off;
  IF holder.is_hidden THEN
    EXECUTE format('ALTER TABLE %s NO FORCE ROW LEVEL SECURITY', holder.relation);
  END IF;
  IF current_setting('is_superuser')::bool THEN
    EXECUTE format('CREATE FUNCTION pg_temp.hasteward_held() RETURNS numeric LANGUAGE plpgsql'
      ' SECURITY DEFINER AS %L; ALTER FUNCTION pg_temp.hasteward_held() OWNER TO %s',
      'DECLARE n numeric; BEGIN EXECUTE ' || quote_literal(question) || ' INTO n; RETURN n; END',
      holder.owner);
    question := 'SELECT pg_temp.hasteward_held()';
  END IF;
  IF keys_only THEN EXECUTE question INTO number;
  ELSE {with_application_path("holder.relation", "EXECUTE question INTO number;")}
  END IF;
  RAISE SQLSTATE 'HW001';
EXCEPTION WHEN SQLSTATE 'HW001' THEN NULL;
  WHEN OTHERS THEN line := format('%s was not compared with %s (SQLSTATE %s)', counter, holder.relation,
    sqlstate);
END;
"""

#: Skips a column that is in no key. A column that is only a part of a key counts unless it repeats a number
#: already, as in (year, number). The server searches for repeats only if the sequence is behind.
_KEYS_ONLY = """
IF keys_only AND NOT EXISTS (SELECT FROM pg_constraint
    WHERE conrelid = holder.relation AND contype = 'f' AND holder.attnum = ANY (conkey)) THEN
  SELECT min(indnkeyatts) INTO key_width FROM pg_index
    WHERE indrelid = holder.relation AND (indisunique OR indisexclusion)
      AND (holder.attnum = ANY (indkey[0:indnkeyatts - 1]) OR 0 = ANY (indkey) AND EXISTS (
        SELECT FROM pg_depend WHERE (classid, objid, refobjid, refobjsubid)
          = ('pg_class'::regclass, indexrelid, indrelid, holder.attnum)));
  CONTINUE WHEN key_width IS NULL;
  IF key_width > 1 THEN
    question := question || format(' HAVING CASE WHEN max(%1$I) IS NOT NULL THEN'
      ' (SELECT count(%1$I) = count(DISTINCT %1$I) FROM ONLY %2$s) END', holder.attname, holder.relation);
  END IF;
END IF;
"""

#: Only numbers that the sequence would give out count, so it keeps its step. The last thousandth of its range
#: does not: a placeholder such as 2147483647 would leave the application without any number.
#: The application may be using the sequence. ALTER SEQUENCE stops it, so that setval cannot go backwards.
_ADVANCE = f"""
  step bigint; bound numeric; upcoming numeric; furthest numeric; number numeric; far_end numeric;
  holder record; question text; upcoming_question text; line text; key_width int;
BEGIN
  BEGIN
    SELECT seqincrement, CASE WHEN seqincrement > 0 THEN seqmax ELSE seqmin END INTO step, bound
      FROM pg_sequence WHERE seqrelid = counter;
    upcoming_question := format('SELECT last_value::numeric + is_called::int * %s FROM %s', step, counter);
    EXECUTE upcoming_question INTO upcoming;
    FOR holder IN SELECT attrelid::regclass AS relation, attname, attnum, relowner::regrole AS owner,
        2::numeric ^ (8 * nullif(attlen, -1) - 1) AS capacity,
        relforcerowsecurity AND (row_security_active(attrelid)
          OR NOT (SELECT rolsuper OR rolbypassrls FROM pg_roles WHERE oid = relowner)) AS is_hidden
      FROM json_array_elements(holders) h, LATERAL (SELECT * FROM pg_attribute JOIN pg_class ON oid = attrelid
        WHERE (attrelid, attnum) = ((h ->> 0)::oid, (h ->> 1)::int2) OFFSET 0) a
    LOOP
      far_end := greatest(least(bound, holder.capacity), -holder.capacity);
      CONTINUE WHEN (far_end - upcoming) * step < 0 OR pg_relation_size(holder.relation) = 0;
      far_end := trunc(far_end) - div(far_end - upcoming, 1000);
      question := format('SELECT pg_catalog.%1$s(%2$I) FROM ONLY %3$s'
        ' WHERE %2$I OPERATOR(pg_catalog.>=) %4$s AND %2$I OPERATOR(pg_catalog.<=) %5$s'
        ' AND pg_catalog.mod(%2$I::numeric OPERATOR(pg_catalog.-) %6$s, %7$s) OPERATOR(pg_catalog.=) 0',
        CASE WHEN step > 0 THEN 'max' ELSE 'min' END,
        holder.attname, holder.relation, least(upcoming, far_end), greatest(upcoming, far_end),
        upcoming, step);
      {_KEYS_ONLY}
      {_READ}
      furthest := CASE WHEN step > 0 THEN greatest(furthest, number) ELSE least(furthest, number) END;
    END LOOP;
    EXECUTE upcoming_question INTO upcoming;
    IF (furthest - upcoming) * step >= 0 THEN
      EXECUTE format('ALTER SEQUENCE %s NO CYCLE', counter);
      EXECUTE upcoming_question INTO upcoming;
    END IF;
    IF (furthest - upcoming) * step >= 0 THEN
      PERFORM setval(counter, furthest::bigint);
      line := concat_ws('; ', format('%s goes on after %s, which a row holds, instead of at %s', counter,
        furthest::bigint, upcoming), line);
    END IF;
  EXCEPTION WHEN OTHERS THEN
    line := format('%s may be behind its rows: %s', counter, sqlerrm);
  END;
  IF line IS NOT NULL THEN
    PERFORM set_config('hasteward.sequences',
      {_NOTES} || CASE WHEN octet_length({_NOTES}) < {_NOTE_BYTES} THEN line || chr(10) ELSE '+' END, false);
  END IF;
END
"""
#: The notes in hexadecimal, whatever the client's encoding is, and the number of those that did not fit.
_REPORT = f"""
SELECT format('<sequences {{tag}} %s %s>', encode(convert_to(named,
  CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN 'SQL_ASCII' ELSE 'UTF8' END), 'hex'),
  length({_NOTES}) - length(named)) FROM rtrim({_NOTES}, '+') named;
"""


def advance(
    tag: str, *, table: int | None = None, links: Iterable[Link] = (), keys_only: bool = False
) -> str:
    """Return the script that moves sequences past the numbers that rows hold, to prevent duplicates.

    It covers the whole database, or the table with the oid `table`, and prints a report under `tag`. `links`
    are foreign keys that the backup declares and the database may lack. With `keys_only`, only numbers in
    unique indexes and foreign keys count.
    """
    is_restored = "true"
    if table is not None:
        is_restored = f"relation = {table} OR relation IN (SELECT relid FROM pg_partition_tree({table}))"
    missing_keys = ""
    for link in links:
        for column, referred in link.columns:
            missing_keys += (
                f"UNION ALL SELECT {link.other.oid}, {literal(referred)}, {link.table.oid},"
                f" {literal(column)}, true WHERE {link.state} = 'missing'\n"
            )
    each_sequence = _EACH_SEQUENCE.format(
        nextval=_NEXTVAL,
        advance=literal(_ADVANCE),
        is_restored=is_restored,
        missing_keys=missing_keys,
        keys_only=keys_only,
    )
    return f"SET jit = off;{each_sequence}{_REPORT.format(tag=tag)}"


def parse_advanced(output: str, tag: str) -> list[str]:
    """Return a line for each sequence that the script of `advance` has moved or could not check.

    Its `output` contains ``<sequences TAG HEX 2>``: the notes, and the number of notes that did not fit.
    """
    report = re.search(f"<sequences {tag} ((?:[0-9a-f]{{2}})*) ([0-9]+)>", output)
    if report is None:
        return []
    notes = bytes.fromhex(report[1]).decode("utf-8", "replace").splitlines()
    lines = [f"sequence {note}" for note in notes]
    if int(report[2]):
        lines.append(f"and {report[2]} more sequences")
    return lines
