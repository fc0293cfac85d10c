"""What a login that cannot rename collections has to leave out of a restore."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from hasteward import Manifest, Refused, RestoreOptions
from hasteward_standalone.collect.mongo.archive import ACCOUNTS, Kind, Name, Prelude
from hasteward_standalone.collect.mongo.journal import JOURNAL
from hasteward_standalone.collect.mongo.rights import GRANT, Rights


@dataclass(frozen=True, slots=True)
class Scope:
    """What is restored. The validators of the `validated` collections cannot be bypassed: they apply during
    the load, or arrive switched off if they are `relaxed`. `left_out` is in words, and includes the `skipped`
    time series.
    """

    databases: Sequence[str]
    accounts: bool
    oplog: bool
    bypass: bool = True
    validated: Sequence[Name] = ()
    relaxed: bool = False
    skipped: Sequence[Name] = ()
    left_out: Sequence[str] = ()


def scope_of(
    rights: Rights, manifest: Manifest, stored: Prelude, databases: Sequence[str], options: RestoreOptions
) -> Scope:
    """Raises Refused if something must be left out without --force, or if nothing is left."""
    accounts = not options.databases and any(one.name in ACCOUNTS for one in stored.collections)
    if rights.renames:
        return Scope(databases, accounts, stored.has_oplog)
    writable = list(filter(rights.writes, databases))
    if not writable:
        rights.require(databases)
    left_out = [f"database {name}" for name in databases if name not in writable]
    skipped = _time_series(rights, stored, writable)
    left_out += [f"the time series {name}" for name in skipped]
    if accounts:
        left_out.append("users and roles")
    sources = options.databases if options.rename else writable
    if stored.has_oplog and set(sources) & set(manifest.catalog.get("written", sources)):
        left_out.append("the writes during the dump (the data is then not of one moment)")
    if rights.sharded:
        left_out.append("sharding (also after an undo)")
    if left_out and not options.force:
        raise Refused(
            f"this login cannot restore {'; '.join(left_out)}",
            hint="--force leaves that out" + ("" if rights.sharded else f"; or {GRANT}"),
            code="restore.rights",
        )
    bypass = all(map(rights.bypasses, writable))
    chosen = (one for one in stored.collections if one.name.database in writable)
    validated = [] if bypass else [one.name for one in chosen if one.options.get("validator")]
    if options.force:
        left_out += [f"the validation of {name} (its validationLevel becomes off)" for name in validated]
    return Scope(
        writable,
        accounts=False,
        oplog=False,
        bypass=bypass,
        validated=validated,
        relaxed=options.force,
        skipped=skipped,
        left_out=left_out,
    )


def _time_series(rights: Rights, stored: Prelude, databases: Sequence[str]) -> list[Name]:
    """Those to leave out. The roles of one database may not write their buckets. For other roles that cannot
    be tried, so no live one is dropped for a load that may fail.
    """
    live, everywhere = {one.name for one in rights.server.collections}, rights.writes(JOURNAL.database)
    names = (one.name for one in stored.collections if one.kind is Kind.TIME_SERIES)
    return [name for name in names if name.database in databases and (name in live or not everywhere)]
