"""Compares the object counts in a manifest with its dump, and with the loaded database. Pure.

Older versions read the catalog before and after the dump, so it may describe another moment. The digests
prove such a backup, and a difference is only reported.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

from hasteward import HastewardError, Manifest, RunFailed, Unproven
from hasteward_sql.postgresql.collect.catalog import COUNTS, EXTENSION_INDEXES
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.restore.attempts import NOTES, SKIPS, note
from hasteward_sql.postgresql.restore.target import Item

_COMPARE = """
DECLARE counted jsonb := ({counts}); wrong text;
BEGIN
  SELECT string_agg(format('%s: %s instead of %s', key, n, value), '; ') INTO wrong
  FROM json_each_text({expected}), LATERAL (SELECT (counted ->> key)::bigint
    + CASE key WHEN 'indexes' THEN {shift} ELSE 0 END) c(n) WHERE n IS DISTINCT FROM value::bigint
    AND NOT ({skipped} AND key IN ('indexes', 'constraints', 'views', 'materialized_views'));
  IF wrong IS NULL THEN RETURN; END IF;
  IF {binding} THEN RAISE 'counts of {tag}: %.', wrong; END IF;
  {note}
END
"""
#: those versions recorded no more headings in one manifest
_MOST_PARTS = 20_000
#: the headings of the kinds of which a dump has one for each counted object
_HEADINGS = {
    "tables": re.compile(r"(?:foreign )?table (?!attach )"),
    "views": re.compile(r"view "),
    "materialized_views": re.compile(r"materialized view (?!data )"),
    "sequences": re.compile(r"sequence (?!set |owned by )"),
}


def differences(manifest: Manifest, item: Item) -> Iterator[str]:
    """For the plan: where the catalog disagrees with the dump, as far as the manifest shows."""
    if item.one_moment or item.entry.get("incomplete"):
        return
    counts, names = item.entry["counts"], {name for name, *_ in item.section.parts}
    if sum(len(section.parts) for section in manifest.sections) >= _MOST_PARTS:
        names.clear()
    dumped = {kind: sum(1 for _ in filter(heading.match, names)) for kind, heading in _HEADINGS.items()}
    wrong = [
        f"{kind}: {number} in the dump, {counts[kind]} in its catalog"
        for kind, number in dumped.items()
        if counts and names and counts.get(kind, number) != number
    ]
    if wrong or counts is None:
        what = "; ".join(wrong) or "objects were created or dropped"
        yield f"{item.dumped_as} changed during its backup ({what}); it is restored as the dump has it"


def compare(item: Item, *, whole: bool, skipped: bool = False) -> str:
    """The statements that count. They only note a difference if the load is known not to be `whole`.

    If this session or an earlier one has `skipped` an object, the kinds that can be skipped are not compared.
    """
    if item.entry["counts"] is None:
        return ""
    indexes = item.entry.get(EXTENSION_INDEXES)
    body = _COMPARE.format(
        counts=COUNTS,
        expected=literal(json.dumps(item.entry["counts"])),
        shift=0 if indexes is None else f"{int(indexes)} - (counted ->> '{EXTENSION_INDEXES}')::bigint",
        binding=f"{NOTES} = ''" if whole and item.one_moment else "false",
        skipped="true" if skipped else f"{SKIPS} <> ''",
        tag=item.new_name,
        note=note("wrong"),
    )
    return f"SET jit = off;\nDO {literal(body)};\n"


def explained(error: RunFailed, *items: Item) -> HastewardError:
    """`error`, or Unproven if it is the failure of `compare` for one of `items`."""
    for item in items:
        if found := re.search(f"counts of {item.new_name}: ([^.%]*)[.]", error.message):
            return Unproven(
                f"database {item.name} was loaded, but its object counts differ from the dump: {found[1]}",
                code="restore.counts",
            )
    return error
