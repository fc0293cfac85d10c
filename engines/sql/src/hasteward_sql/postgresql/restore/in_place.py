"""Fills an empty database in one transaction, for a login that can make no other beside it.

A stream that is cut looks like one that has ended, so the COMMIT is not in it. The snapshot is read twice:
first for the digest of the whole script, then to send it. A shell beside psql adds the COMMIT if what has
arrived has that digest. The record of the restore is part of the transaction, and tells how it has ended.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Iterator
from dataclasses import replace

from hasteward import (
    Algorithm,
    HastewardError,
    PhaseStarted,
    Progress,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    StepDone,
    Unproven,
)
from hasteward_sql.postgresql.collect.client import LOAD_SETTINGS, feed_section, psql
from hasteward_sql.postgresql.collect.lock import HOLDERS
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.grants import grant_sql
from hasteward_sql.postgresql.facts.statements import Chunks, edited
from hasteward_sql.postgresql.names import section_keys
from hasteward_sql.postgresql.restore import counts
from hasteward_sql.postgresql.restore.database import Shared, patient
from hasteward_sql.postgresql.restore.empty import NO_OTHER_TABLES
from hasteward_sql.postgresql.restore.exclusive import Exclusive
from hasteward_sql.postgresql.restore.failed_object import ObjectLines
from hasteward_sql.postgresql.restore.load import item_work
from hasteward_sql.postgresql.restore.owner_load import OwnedDatabase, role_script
from hasteward_sql.postgresql.restore.replay import Replayed, replaying, restricts
from hasteward_sql.postgresql.restore.sql import require, settings_of, store_record, unchanged, unconverted
from hasteward_sql.postgresql.restore.swap import SWAPPER, SwapUnknown, committed
from hasteward_sql.postgresql.restore.target import Target

#: $1 is the digest, then the client
_COMMIT_IF_WHOLE = """trap : TERM
h=$1 d=sha256sum; shift
command -v $d >/dev/null || d='openssl dgst -sha256 -r'
{ trap : TERM; { s=$(trap : TERM; tee /dev/fd/9 | $d); } 9>&1
[ "${s%% *}" != "$h" ] || echo 'COMMIT;'; } | "$@"
"""
_PROGRESS_BYTES = 8 * 1024 * 1024


def fill(held: Exclusive, target: Target, source: RestoreSource) -> RestoreOutcome:
    """Load the one database of `target`, after the plan was approved."""
    (item,), context, destination = target.items, held.context, held.destination
    login, key, digest = destination.login, secrets.token_hex(16), hashlib.sha256()
    context.reporter.emit(PhaseStarted("restore", f"filling {item.name} in one transaction"))
    for chunk in _script(held, target, source, key, OwnedDatabase(context, target, item, None, Shared())):
        digest.update(chunk)
    destination.check_unchanged(context)
    context.check_lease()
    client = psql(context, login, item.name, *target.sessions.settings, settings=LOAD_SETTINGS, role=SWAPPER)
    argv = ["sh", "-c", _COMMIT_IF_WHOLE, "fill", digest.hexdigest()]
    argv += replaying([*client, "-v", "VERBOSITY=verbose"], skipped=0, fed=bool(login.feed))
    database, output = OwnedDatabase(context, target, item, None, Shared()), ""
    lines = ObjectLines(item.entry["encoding"])
    script = lines.follow(_script(held, target, source, key, database))
    try:
        output = feed_section(
            patient(context, item_work(item)),
            replace(login, algorithm=Algorithm.SHA256),
            argv,
            _watched(held, script, item.section.length),
            what=f"the load of database {item.dumped_as}",
            known=digest.hexdigest(),
        )
    except BaseException as error:
        if not _is_filled(held, target):
            context.reporter.emit(StepDone("restore", f"rolled back: {item.name} is unchanged"))
            if isinstance(error, RunFailed):
                raise counts.explained(database.explained(error, lines), item) from error.__cause__
            raise
        if not isinstance(error, HastewardError):
            context.reporter.emit(StepDone("restore", f"{item.name} was filled before the interruption"))
            raise
    else:
        if not _is_filled(held, target):
            raise RunFailed(f"psql reported success, but {item.name} was not filled")
    database.finished(output)
    proof = f"verified by digest in {destination.texts.where} before the commit"
    checks = (database.check, *database.advanced, proof)
    return RestoreOutcome((item.name,), checks=checks, in_place=True, skipped=tuple(database.skipped))


def _is_filled(held: Exclusive, target: Target) -> bool:
    name, texts = target.items[0].name, held.destination.texts
    filled = committed(
        held.context, replace(target.swap_context, session_database=held.destination.login.home)
    )
    if filled is None:
        raise SwapUnknown(
            f"{texts.server} did not answer whether {name} was filled; it is either whole, or as it was",
            hint="run the same command again: it is refused if the database is not empty",
        )
    return filled


def _watched(held: Exclusive, chunks: Chunks, about: int) -> Iterator[bytes | memoryview]:
    """Report the progress, and send the last chunk only if the Lease or lock is still ours."""
    sent, last = 0, b""
    for chunk in chunks:
        yield last
        if sent % _PROGRESS_BYTES + len(chunk) >= _PROGRESS_BYTES:
            held.context.reporter.emit(Progress("restore", min(sent, about), about))
        sent, last = sent + len(chunk), bytes(chunk)
    held.context.check_lease()
    yield last


def _within(statement: bytes) -> bytes:
    return b"" if statement in {b"BEGIN;\n", b"COMMIT;\n"} else statement


def _script(
    held: Exclusive, target: Target, source: RestoreSource, key: str, database: OwnedDatabase
) -> Iterator[bytes | memoryview]:
    """The transaction without its COMMIT; the same bytes for each new `database`."""
    (item,), login = target.items, held.destination.login
    assert item.live is not None  # noqa: S101  it was found empty; for the type checker
    still_empty = require(NO_OTHER_TABLES, "somebody has created a table in the database meanwhile")
    yield encoded(
        "SET search_path = pg_catalog;\nSET standard_conforming_strings = on;\n"
        f"BEGIN ISOLATION LEVEL READ COMMITTED;\n{unconverted(login)}"
        f"{unchanged(item.name, item.live.oid)}\n{still_empty}\n"
    )
    restricted, edit = restricts(held.destination.client.number), database.edit or bytes
    wanted = {*target.role_keys, *section_keys(item.dumped_as)}
    wanted &= {section.key for section in source.manifest.sections}
    for section, stored in source.read(sorted(wanted)):
        wanted.remove(section.key)
        if section.kind == "role":
            yield from edited([role_script(b"".join(map(bytes, stored)))], _within)
        elif section.kind == "database":
            yield encoded("\n".join([*map(grant_sql, target.grants), *target.role_settings, ""]))
            yield f"\\restrict {key}\n".encode() if restricted else b""
            content = Replayed(stored, section, lambda statement: edit(_within(statement)))
            chunks = iter(content)
            yield bytes(next(chunks)).split(b"\n", content.opening)[-1]
            yield from chunks
            yield database.closing()
            if target.analyse:
                yield database.widen + b"ANALYZE;\n"
            yield f"\\unrestrict {key}\n".encode() if restricted else b""
        else:
            database.sections[section.kind] = b"".join(map(bytes, stored))
    if wanted:
        raise Unproven(f"the snapshot did not deliver {', '.join(sorted(wanted))}")
    lines = ["SET search_path = pg_catalog;", still_empty, database.rights(_within), unconverted(login)]
    lines += [database.comparison(), *settings_of(item.name, item), still_empty]
    lines.append(store_record(login, held.found.superuser, target.swap_context.record))
    # the session may outlive us, with all of the script in its buffers
    for holder in held.found.holders:
        ours = f"SELECT bool_or(h ->> 'pid' = '{int(holder['pid'])}') FROM unnest({HOLDERS}) h"  # noqa: S608  a number
        lines.append(require(ours, "the lock of the server was lost"))
    yield encoded("\n".join([*lines, ""]))
