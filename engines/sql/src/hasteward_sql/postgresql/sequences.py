"""Applies the rule of `hasteward_sql.counters` to PostgreSQL's sequences, for every command.

A sequence feeds the columns whose default is its next value, and the column that owns it. Their numbers are
also held by the foreign keys into them: a new row with the number of a lost row would inherit its children.
The script finds these columns, and runs ``raise_sequence.sql`` once for each sequence.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from importlib.resources import files

from hasteward_sql.postgresql.facts.marks import RaisedSequence
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.facts.table.links import Link, with_application_path
from hasteward_sql.postgresql.names import OLD_PREFIX

_NOTES = "current_setting('hasteward.sequences')"
#: A report has to fit into what a stream keeps of its output.
_NOTE_BYTES = 3000
_BEGIN = "SET hasteward.sequences = ''; SET hasteward.raised = ''; SET hasteward.set_back = '';\n"
#: A default as the server prints it; the number may be cast, but nothing is computed from it.
_NEXTVAL = literal("^[(]*nextval[(]'([^']|'')*'::regclass[)]([)]::[a-z]+)*$")
_IS_SET_BACK = "sequence::text = ANY (string_to_array(current_setting('hasteward.set_back'), ' '))"

#: `holders` are the columns to read for each sequence; `siblings` are the other columns of a foreign key.
#: A valid foreign key holds no number that its parent lacks, so its column is not read. Partitions are read
#: through their parent, unless some are foreign. A domain has the output function of its base type.
_HOLDERS = """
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
links(parent, parent_column, child, child_column, siblings, may_differ) AS MATERIALIZED (
  SELECT confrelid, p.attname, conrelid, c.attname,
      array(SELECT attname FROM unnest(conkey) WITH ORDINALITY s(number, place)
        JOIN pg_attribute ON (attrelid, attnum) = (conrelid, number) WHERE number <> own ORDER BY place),
      NOT convalidated
    FROM pg_constraint, unnest(confkey, conkey) k(referred, own), pg_attribute p, pg_attribute c
    WHERE contype = 'f'
      AND (p.attrelid, p.attnum, c.attrelid, c.attnum) = (confrelid, referred, conrelid, own)
  UNION ALL SELECT inhparent, NULL, inhrelid, NULL, NULL, NULL
    FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE relispartition
  {missing_keys}),
held(sequence, relation, name, siblings, is_read) AS (
  SELECT *, NULL::name[], true FROM fed
  UNION SELECT sequence, child, coalesce(child_column, name), coalesce(links.siblings, held.siblings),
      coalesce(may_differ, is_read)
    FROM held JOIN links ON parent = relation AND coalesce(parent_column, name) = name),
readable AS MATERIALIZED (
  SELECT sequence, relation, name, siblings, relispartition FROM held JOIN pg_class c ON c.oid = relation
    JOIN pg_attribute ON (attrelid, attname) = (relation, name) JOIN pg_type t ON t.oid = atttypid
  WHERE is_read AND relpersistence <> 't' AND ({with_kept} OR NOT starts_with(relname, {kept}))
    AND typoutput = ANY ('{{int2out, int4out, int8out, numeric_out}}'::regproc[])
    AND CASE relkind WHEN 'p' THEN NOT EXISTS (SELECT FROM pg_partition_tree(relation)
      JOIN pg_foreign_table ON ftrelid = relid) ELSE relkind = 'r' END),
holders AS (
  SELECT * FROM readable r WHERE NOT EXISTS (
    SELECT FROM pg_inherits JOIN readable parent ON parent.relation = inhparent
    WHERE r.relispartition AND inhrelid = r.relation
      AND (parent.sequence, parent.name) = (r.sequence, r.name)))"""
#: whether the rows that arrive in the table `target` are rows of the holder's `relation`
_RECEIVES = """(target = relation OR relation IN (SELECT relid FROM pg_partition_ancestors(target))
        OR target IN (SELECT relid FROM pg_partition_ancestors(relation)))"""

#: Each of `arrivals` has a table, a query for the rows that are about to be written to it (NULL if it has
#: them already), whether its other rows stay, and the columns that are written (NULL for all).
#: A sequence `is_together` with the rows if both are from one moment, so that it was behind them all along.
_EACH_SEQUENCE = """{holders},
arrivals(target, rows, adds, written) AS MATERIALIZED ({arrivals}),
receiving AS (
  SELECT holders.*, arrival.* FROM holders, LATERAL (
    SELECT count(*) > 0 AS receives, '(' || string_agg(rows, ' UNION ALL ') || ') AS arriving' AS arriving,
      coalesce(bool_or(rows IS NOT NULL AND (adds OR target <> relation)), false) AS adds
    FROM arrivals WHERE coalesce(name = ANY (written), true) AND {receives}) arrival),
sequences AS (
  SELECT sequence, {is_load} OR {is_set_back} OR bool_or(receives AND arriving IS NULL AND EXISTS (
      SELECT FROM pg_depend WHERE (classid, objid, refobjid) = ('pg_class'::regclass, sequence, relation)))
    AS is_together
  FROM receiving GROUP BY sequence HAVING {is_load} OR {is_set_back} OR bool_or(receives))
SELECT format('DO %L', format('DECLARE counter regclass := %s; holders json := %L; is_together bool := %L;'
    ' is_load bool := {is_load}; is_script bool := {is_script}; has_all_keys bool := {has_all_keys};',
  sequence, json_agg(json_build_object('relation', relation::int8, 'name', name, 'siblings', siblings,
    'is_new', receives AND NOT is_together, 'arriving', arriving, 'adds', adds)
    ORDER BY NOT receives, relation, name), is_together) || $rule$
{rule}$rule$)
FROM receiving JOIN sequences USING (sequence) GROUP BY sequence, is_together ORDER BY sequence \\gexec
"""
_NO_ARRIVALS = "SELECT 0::oid, '', false, NULL::name[] WHERE false"
#: the rows of each step of the script that puts rows back, under the names of the live columns
_STAGED_ROWS = """
  SELECT relation, format('SELECT %s FROM %s', (
      SELECT string_agg(format('%s AS %I', coalesce((SELECT fields.staged FROM pg_temp.hasteward_fields fields
          WHERE (fields.number, fields.name) = (plan.number, attname::text) ORDER BY place DESC LIMIT 1),
        'NULL::' || atttypid::regtype), attname), ', ' ORDER BY attnum)
      FROM pg_attribute WHERE attrelid = relation AND attnum > 0 AND NOT attisdropped), staged), true,
    array(SELECT name::name FROM pg_temp.hasteward_fields WHERE number = plan.number AND is_written)
  FROM pg_temp.hasteward_plan plan"""

#: A sequence that was drawn from stays, because that number may be known outside the database. ALTER SEQUENCE
#: makes nextval wait until the commit, by when the sequence has been raised again as far as the rows need.
_SET_BACK = """
DECLARE counter regclass := {oid}; step bigint; is_unused bool; line text;
BEGIN
  SELECT seqincrement INTO step FROM pg_sequence JOIN pg_class ON oid = seqrelid
    WHERE seqrelid = counter AND pg_has_role(relowner, 'USAGE');
  IF step IS NULL THEN RETURN; END IF;
  EXECUTE format('ALTER SEQUENCE %s INCREMENT BY %s', counter, step);
  EXECUTE format('SELECT is_called AND last_value = {raised_to} FROM %s', counter) INTO is_unused;
  line := format('%s stays raised, because it has been used since', counter);
  IF is_unused THEN
    PERFORM setval(counter, {last_value}, {is_called});
    PERFORM set_config('hasteward.set_back', current_setting('hasteward.set_back') || ' {oid}', false);
    line := format('%s is set back to %s', counter, {last_value} + {is_called}::int * step);
  END IF;
  {note_line}
EXCEPTION WHEN numeric_value_out_of_range THEN -- somebody has changed its limits
END
"""
#: The notes in hexadecimal, whatever the client's encoding is, and the number of those that did not fit.
_REPORT = f"""
SELECT format('<sequences {{tag}} %s %s><raised %s>', encode(convert_to(named,
  CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN 'SQL_ASCII' ELSE 'UTF8' END), 'hex'),
  length({_NOTES}) - length(named), current_setting('hasteward.raised')) FROM rtrim({_NOTES}, '+') named;
"""
#: For each column of a table that holds numbers: its name, the sequence, the next number and the step.
_FEEDING = """{holders}
SELECT coalesce(json_agg(json_build_array(name, format('%s.%I', relnamespace::regnamespace, relname),
  CASE WHEN has_sequence_privilege(sequence, 'SELECT, USAGE')
    THEN pg_sequence_last_value(sequence)::numeric + seqincrement END, seqincrement)), '[]')
FROM holders JOIN pg_sequence ON seqrelid = sequence JOIN pg_class c ON c.oid = sequence,
  (SELECT {table}::oid AS target) t WHERE {receives}
"""


def for_database(tag: str, *, skipped_links: Iterable[Link] = (), has_all_keys: bool = True) -> str:
    """Return the script that raises the sequences of a loaded database, and prints a report under `tag`.

    `skipped_links` are foreign keys of the backup that the database lacks. Without `has_all_keys`, any column
    may have been a key.
    """
    script = _each_sequence(_NO_ARRIVALS, links=skipped_links, is_load=True, has_all_keys=has_all_keys)
    return _reported(tag, script)


def for_added_table(tag: str, table: int, links: Iterable[Link]) -> str:
    """Return the script for the table with this oid, which has come back with the foreign keys `links`."""
    arrival = f"SELECT {table}::oid, NULL::text, false, NULL::name[]"
    return _reported(tag, _each_sequence(arrival, links=links))


def for_removed_table(tag: str, raised: Sequence[RaisedSequence]) -> str:
    """Return the script that sets back the sequences `raised` for a table that is now set aside."""
    return _reported(tag, _set_back(raised) + _each_sequence(_NO_ARRIVALS)) if raised else ""


def for_replaced_rows(tag: str, table: int, rows: str, raised: Sequence[RaisedSequence] = ()) -> str:
    """Return the script to run just before the query `rows` replaces the rows of the table with this oid.

    An undo passes the sequences that the restore has `raised`.
    """
    arrival = f"SELECT {table}::oid, {literal(rows)}::text, false, NULL::name[]"
    return _reported(tag, _set_back(raised) + _each_sequence(arrival))


def for_staged_rows() -> str:
    """Return the part of a comparison's script that raises sequences. Its notes stay in a setting."""
    heading = (
        "\n-- Raise sequences past the numbers that come back, first, so that nobody takes one meanwhile.\n"
    )
    return heading + _BEGIN + _each_sequence(_STAGED_ROWS, is_script=True)


def feeding_query(table: str) -> str:
    """Return the query for the live sequences whose numbers a table holds. `table` is SQL for its oid."""
    return _FEEDING.format(holders=_holders((), with_kept=True), table=table, receives=_RECEIVES)


def _note_line() -> str:
    """Return PL/pgSQL that adds its variable ``line`` to the notes, or past the limit only counts it."""
    return f"""PERFORM set_config('hasteward.sequences',
    {_NOTES} || CASE WHEN octet_length({_NOTES}) < {_NOTE_BYTES} THEN line || chr(10) ELSE '+' END, false);"""


def _reported(tag: str, script: str) -> str:
    return f"SET jit = off; {_BEGIN}{script}{_REPORT.format(tag=tag)}"


def _each_sequence(
    arrivals: str,
    *,
    links: Iterable[Link] = (),
    is_load: bool = False,
    is_script: bool = False,
    has_all_keys: bool = True,
) -> str:
    """Return the statement that applies the rule to the sequences of `arrivals`, or with `is_load` to all."""
    rule = files(__package__).joinpath("raise_sequence.sql").read_text(encoding="utf-8")
    ask = with_application_path("holder.relation", "EXECUTE question INTO answer;")
    return _EACH_SEQUENCE.format(
        holders=_holders(links),
        arrivals=arrivals,
        receives=_RECEIVES,
        is_set_back=_IS_SET_BACK,
        is_load=is_load,
        is_script=is_script,
        has_all_keys=has_all_keys,
        rule=rule.replace("{ask_with_application_path}", ask).replace("{note_line}", _note_line()),
    )


def _holders(links: Iterable[Link], *, with_kept: bool = False) -> str:
    """Return the WITH clause that defines ``holders``. `links` are foreign keys that may be missing.

    A table that an undo has set aside counts only `with_kept`.
    """
    missing_keys = ""
    for link in links:
        for column, referred in link.columns:
            siblings = ", ".join(literal(other) for other, _ in link.columns if other != column)
            missing_keys += (
                f"UNION ALL SELECT {link.other.oid}, {literal(referred)}, {link.table.oid},"
                f" {literal(column)}, ARRAY[{siblings}]::name[], true WHERE {link.state} = 'missing'\n"
            )
    return _HOLDERS.format(
        nextval=_NEXTVAL, missing_keys=missing_keys, kept=literal(OLD_PREFIX), with_kept=with_kept
    )


def _set_back(raised: Iterable[RaisedSequence]) -> str:
    script = ""
    for sequence in raised:
        code = _SET_BACK.format(
            oid=int(sequence.oid),
            last_value=int(sequence.last_value),
            is_called=bool(sequence.is_called),
            raised_to=int(sequence.raised_to),
            note_line=_note_line(),
        )
        script += f"DO {literal(code)};\n"
    return script


def parse_advanced(output: str, tag: str) -> list[str]:
    """Return a line for each sequence that a script of this module has moved or could not check.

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


def parse_raised(output: str) -> tuple[RaisedSequence, ...]:
    """Return the live sequences that a script has raised, from ``<raised 16390:1:0:900>`` in its `output`."""
    report = re.search("<raised ([-0-9: ]*)>", output)
    raised = []
    for entry in report[1].split() if report else ():
        oid, last_value, is_called, raised_to = map(int, entry.split(":"))
        raised.append(RaisedSequence(oid, last_value, bool(is_called), raised_to))
    return tuple(raised)
