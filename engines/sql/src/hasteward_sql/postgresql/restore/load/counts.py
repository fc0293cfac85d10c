"""Compares the object counts in a manifest with its dump, and with the loaded database. Pure.

Older releases read the catalog before and after the dump, so its counts may describe another moment. Such a
backup is verified by its digests, and a difference in the counts is only reported.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

from hasteward import HastewardError, Manifest, RunFailed, Unproven
from hasteward_sql.postgresql.collect.catalog import COUNTS, EXTENSION_INDEXES
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.restore.model import DatabaseRestore
from hasteward_sql.postgresql.restore.scripts.attempts import NOTES, SKIPS, note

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
#: Older releases recorded at most this many of the dump's headings in one manifest.
_MOST_PARTS = 20_000
#: The kinds for which a dump has exactly one heading per counted object.
_HEADINGS = {
    "tables": re.compile(r"(?:foreign )?table (?!attach )"),
    "views": re.compile(r"view "),
    "materialized_views": re.compile(r"materialized view (?!data )"),
    "sequences": re.compile(r"sequence (?!set |owned by )"),
}


def differences(manifest: Manifest, item: DatabaseRestore) -> Iterator[str]:
    """Yield a note for the plan if the manifest shows that objects were created or dropped during the dump.

    This concerns only older backups, whose catalog was not read in the dump's transaction.
    """
    if item.one_moment or item.entry.get("incomplete"):
        return
    counts = item.entry["counts"]
    # The manifest lists the heading of each object in the dump. Older releases cut a long list short.
    headings = {name for name, *_ in item.section.parts}
    has_all_headings = sum(len(section.parts) for section in manifest.sections) < _MOST_PARTS
    mismatches = []
    if counts and headings and has_all_headings:
        for kind, pattern in _HEADINGS.items():
            number = sum(1 for heading in headings if pattern.match(heading))
            if counts.get(kind, number) != number:
                mismatches.append(f"{kind}: {number} in the dump, {counts[kind]} in its catalog")
    if mismatches or counts is None:
        what = "; ".join(mismatches) or "objects were created or dropped"
        yield f"{item.dumped_as} changed during its backup ({what}); it is restored as the dump has it"


def compare(item: DatabaseRestore, *, whole: bool, skipped: bool = False) -> str:
    """Return the SQL that compares the loaded objects with the manifest's counts; "" if it has none.

    A difference is an error only if the load is `whole` (nothing was left out) and the counts were read in
    the dump's transaction. Otherwise it is noted. If this session or an earlier one has `skipped` an object,
    the kinds that can be skipped are not compared.
    """
    if item.entry["counts"] is None:
        return ""
    # The number of indexes that extensions have now is replaced by their number in the backup.
    extension_indexes = item.entry.get("extension_indexes")
    index_correction = "0"
    if extension_indexes is not None:
        index_correction = f"{int(extension_indexes)} - (counted ->> '{EXTENSION_INDEXES}')::bigint"
    body = _COMPARE.format(
        counts=COUNTS,
        expected=literal(json.dumps(item.entry["counts"])),
        shift=index_correction,
        binding=f"{NOTES} = ''" if whole and item.one_moment else "false",
        skipped="true" if skipped else f"{SKIPS} <> ''",
        tag=item.new_name,
        note=note("wrong"),
    )
    return f"SET jit = off;\nDO {literal(body)};\n"


def explained(error: RunFailed, *items: DatabaseRestore) -> HastewardError:
    """Return Unproven if `error` reports wrong object counts for one of `items`, otherwise `error`."""
    for item in items:
        if match := re.search(f"counts of {item.new_name}: ([^.%]*)[.]", error.message):
            return Unproven(
                f"database {item.name} was loaded, but its object counts differ from the dump: {match[1]}",
                code="restore.counts",
            )
    return error
