"""What a login that cannot rename collections has to leave out of a restore."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass

from hasteward import Lack, LackKind, Manifest, Refused, RestoreOptions
from hasteward_standalone.mongo.collect.archive import ACCOUNTS, CollectionKind, CollectionName, Prelude
from hasteward_standalone.mongo.collect.journal import JOURNAL
from hasteward_standalone.mongo.collect.privileges import GRANT, MongoPrivileges


@dataclass(frozen=True, slots=True)
class RestoreScope:
    """What a restore brings back, given the privileges of its login."""

    databases: Sequence[str]
    #: whether users and roles are restored
    accounts: bool
    #: whether the writes during the dump are replayed
    oplog: bool
    #: whether the login can bypass document validation
    bypass: bool = True
    #: the collections whose validators cannot be bypassed
    validated: Sequence[CollectionName] = ()
    #: whether these validators are restored switched off, instead of applying during the load
    relaxed: bool = False
    #: the time series that are not restored
    skipped: Sequence[CollectionName] = ()
    #: everything that is not restored, including `skipped`
    lacks: tuple[Lack, ...] = ()


def scope_of(
    rights: MongoPrivileges,
    manifest: Manifest,
    stored: Prelude,
    databases: Sequence[str],
    options: RestoreOptions,
) -> RestoreScope:
    """Decide what this login can restore of the selected `databases`.

    Raise Refused if something has to be left out and --force is not given, or if no database is writable.
    """
    accounts = any(collection.name in ACCOUNTS for collection in stored.collections)
    if rights.can_rename:  # only an administrator can, who can restore everything else too
        return RestoreScope(databases, accounts, stored.has_oplog)
    writable = list(filter(rights.can_write, databases))
    if not writable:
        rights.require(databases)
    lacks = [_denied(f"database {name}") for name in databases if name not in writable]
    skipped = _time_series_to_skip(rights, stored, writable)
    lacks += [_denied(f"the time series {name}") for name in skipped]
    if accounts and not options.databases:
        lacks.append(_denied("users and roles"))
    # This login cannot replay the oplog. That loses something only if these databases were "written" during
    # the dump. The manifest lists them by their original names, not by the name from --as.
    sources = options.databases if options.rename else writable
    if stored.has_oplog and set(sources) & set(manifest.catalog.get("written", sources)):
        lacks.append(_denied("the writes during the dump"))
    if rights.sharded:
        lacks.append(
            Lack(LackKind.OBJECT, "sharding", "copied collections are not sharded, even after an undo")
        )
    if lacks and not options.force:
        raise Refused(
            f"this login cannot restore {'; '.join(lack.name for lack in lacks)}",
            hint="--force leaves that out" + ("" if rights.sharded else f"; or {GRANT}"),
            code="restore.rights",
        )
    bypass = all(map(rights.can_bypass_validation, writable))
    chosen = (collection for collection in stored.collections if collection.name.database in writable)
    validated = (
        [] if bypass else [collection.name for collection in chosen if collection.options.get("validator")]
    )
    if options.force:
        lacks += map(_without_validation, validated)
    return RestoreScope(
        writable,
        accounts=False,
        oplog=False,
        bypass=bypass,
        validated=validated,
        relaxed=options.force,
        skipped=skipped,
        lacks=tuple(lacks),
    )


def _denied(name: str) -> Lack:
    return Lack(LackKind.OBJECT, name, f"this login cannot restore that; {GRANT}")


def _without_validation(name: CollectionName) -> Lack:
    command = json.dumps({"collMod": name.collection, "validationLevel": "strict"})
    return Lack(
        LackKind.OBJECT,
        f"the validation of {name}",
        "this login cannot bypass it, so its validationLevel becomes off",
        f"db.getSiblingDB({json.dumps(name.database)}).runCommand({command})",
    )


def _time_series_to_skip(
    rights: MongoPrivileges, stored: Prelude, databases: Sequence[str]
) -> list[CollectionName]:
    """Return the snapshot's time series in `databases` that a login which is no administrator leaves out.

    A login with roles for single databases cannot load time series, so it skips them all. A login with a
    server-wide role may be able to, but only trying shows it. So it skips the time series that exist in the
    server: these would have to be dropped for a load that may then fail.
    """
    live = set(rights.server.names)
    # Access to hasteward's own database is taken as the sign of a server-wide role.
    is_server_wide = rights.can_write(JOURNAL.database)
    names = (
        collection.name for collection in stored.collections if collection.kind is CollectionKind.TIME_SERIES
    )
    return [name for name in names if name.database in databases and (name in live or not is_server_wide)]
