"""Fills an empty database in one transaction, for a login that cannot create another database beside it.

To psql, a truncated stream looks like a complete one, so the stream does not contain the COMMIT. The snapshot
is read twice: first to compute the digest of the whole script, then to send it. A shell beside psql adds the
COMMIT only if what has arrived has that digest. The transaction also stores the record of the restore, which
shows afterwards whether it was committed.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Iterator
from dataclasses import replace

from hasteward import (
    Algorithm,
    ChecksumMatch,
    HastewardError,
    PhaseStarted,
    Progress,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    StepDone,
    Unproven,
    located,
)
from hasteward_sql.postgresql.collect.client import LOAD_SETTINGS, feed_section, psql
from hasteward_sql.postgresql.collect.lock import HOLDERS
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.memberships import grant_sql
from hasteward_sql.postgresql.facts.statements import Chunks
from hasteward_sql.postgresql.names import section_keys
from hasteward_sql.postgresql.restore.edits.failed_object import ObjectLines
from hasteward_sql.postgresql.restore.load import counts
from hasteward_sql.postgresql.restore.load.database import SharedLoadState, with_longer_stall_timeout
from hasteward_sql.postgresql.restore.load.non_superuser import NonSuperuserLoader
from hasteward_sql.postgresql.restore.load.snapshot import item_work
from hasteward_sql.postgresql.restore.model import PreparedRestore
from hasteward_sql.postgresql.restore.non_superuser.empty_database import NO_OTHER_TABLES
from hasteward_sql.postgresql.restore.scripts.databases import (
    disable_encoding_conversion,
    require,
    require_database_oid,
    settings_of,
    store_record,
)
from hasteward_sql.postgresql.restore.scripts.replay import (
    ReplayedSection,
    supports_restrict,
    with_script_from_stdin,
)
from hasteward_sql.postgresql.restore.scripts.roles import role_script
from hasteward_sql.postgresql.restore.server.lock import LockedServer
from hasteward_sql.postgresql.restore.server.swap import SWAPPER, SwapUnknown, was_committed

#: $1 is the digest, then the client
_COMMIT_IF_WHOLE = """trap : TERM PIPE
h=$1 d=sha256sum; shift
command -v $d >/dev/null || d='openssl dgst -sha256 -r'
{ trap : TERM; { s=$(trap : TERM PIPE; tee /dev/fd/9 | $d); } 9>&1
[ "${s%% *}" != "$h" ] || echo 'COMMIT;'; } | "$@"
"""
_REQUIRE_STILL_EMPTY = require(NO_OTHER_TABLES, "somebody has created a table in the database meanwhile")
_PROGRESS_BYTES = 8 * 1024 * 1024


def fill(locked: LockedServer, target: PreparedRestore, source: RestoreSource) -> RestoreOutcome:
    """Load the single database of an approved `target` into the empty live database, in one transaction.

    The script is generated twice: to compute its digest, and to send it. It is committed only if it arrives
    with that digest. Whatever psql reports, the server is then asked whether the commit happened.
    """
    (item,) = target.items
    context = locked.context
    destination = locked.destination
    login = destination.login
    restrict_key = secrets.token_hex(16)
    digest = hashlib.sha256()
    context.reporter.emit(PhaseStarted("restore", f"filling {item.name} in one transaction"))
    for chunk in _transaction(
        locked,
        target,
        source,
        restrict_key,
        NonSuperuserLoader(context, target, item, None, SharedLoadState()),
    ):
        digest.update(chunk)
    destination.check_unchanged(context)
    context.check_lease()
    client = psql(context, login, item.name, *target.sessions.settings, settings=LOAD_SETTINGS, role=SWAPPER)
    argv = ["sh", "-c", _COMMIT_IF_WHOLE, "fill", digest.hexdigest()]
    argv += with_script_from_stdin([*client, "-v", "VERBOSITY=verbose"], skipped=0, fed=bool(login.feed))
    loader = NonSuperuserLoader(context, target, item, None, SharedLoadState())
    output = ""
    lines = ObjectLines(item.entry["encoding"])
    script = lines.follow(_transaction(locked, target, source, restrict_key, loader))
    try:
        output = feed_section(
            with_longer_stall_timeout(context, item_work(item)),
            replace(login, algorithm=Algorithm.SHA256),
            argv,
            _send_while_locked(locked, script, item.section.length),
            what=f"the load of database {item.dumped_as}",
            known=digest.hexdigest(),
        )
    except BaseException as error:
        if not _is_filled(locked, target):
            context.reporter.emit(StepDone("restore", f"rolled back: {item.name} is unchanged"))
            if isinstance(error, RunFailed):
                raise counts.explained(loader.explained(error, lines), item) from error.__cause__
            raise
        if not isinstance(error, HastewardError):
            context.reporter.emit(StepDone("restore", f"{item.name} was filled before the interruption"))
            raise
    else:
        if not _is_filled(locked, target):
            raise RunFailed(f"psql reported success, but {item.name} was not filled")
    loader.finished(output)
    proof = ChecksumMatch(f"verified by digest {located(destination.texts.where)} before the commit")
    checks = (loader.check, *loader.advanced, *loader.aimed, proof)
    return RestoreOutcome(
        (item.name,),
        checks=checks,
        in_place=True,
        switched_off=tuple(loader.switched_off),
        skipped=tuple(loader.skipped),
    )


def _is_filled(locked: LockedServer, target: PreparedRestore) -> bool:
    """Return whether the load's transaction was committed.

    Raise SwapUnknown if the server does not answer.
    """
    name = target.items[0].name
    texts = locked.destination.texts
    filled = was_committed(
        locked.context, replace(target.swap_context, session_database=locked.destination.login.home)
    )
    if filled is None:
        raise SwapUnknown(
            f"{texts.server} did not answer whether {name} was filled; it is either whole, or as it was",
            hint="run the same command again: it is refused if the database is not empty",
        )
    return filled


def _send_while_locked(
    locked: LockedServer, chunks: Chunks, estimated_bytes: int
) -> Iterator[bytes | memoryview]:
    """Yield the chunks and report progress. Yield the last chunk only if this run still holds the lock.

    Without the last chunk the digest differs, so a run that has lost its lock or Lease commits nothing.
    """
    sent = 0
    held_back = b""
    for chunk in chunks:
        yield held_back
        if sent % _PROGRESS_BYTES + len(chunk) >= _PROGRESS_BYTES:
            locked.context.reporter.emit(Progress("restore", min(sent, estimated_bytes), estimated_bytes))
        sent += len(chunk)
        held_back = bytes(chunk)
    locked.context.check_lease()
    yield held_back


def _without_begin_commit(statement: bytes) -> bytes:
    """Return `statement`, or nothing for a BEGIN or COMMIT, which would break up the single transaction."""
    return b"" if statement in {b"BEGIN;\n", b"COMMIT;\n"} else statement


def _transaction(
    locked: LockedServer,
    target: PreparedRestore,
    source: RestoreSource,
    restrict_key: str,
    loader: NonSuperuserLoader,
) -> Iterator[bytes | memoryview]:
    r"""Yield the psql script that fills the empty database, from its BEGIN up to but without its COMMIT.

    Each call with a fresh `loader` yields the same bytes, so that their digest can be computed in advance.
    `restrict_key` is the secret of psql's ``\restrict``, which blocks backslash commands in the dump.
    """
    (item,) = target.items
    login = locked.destination.login
    assert item.live is not None  # noqa: S101  it was found empty; for the type checker
    yield encoded(
        "SET search_path = pg_catalog;\nSET standard_conforming_strings = on;\n"
        f"BEGIN ISOLATION LEVEL READ COMMITTED;\n{disable_encoding_conversion(login)}"
        f"{require_database_oid(item.name, item.live.oid)}\n{_REQUIRE_STILL_EMPTY}\n"
    )
    restricted = supports_restrict(locked.destination.client.number)
    edit = loader.edit or bytes
    wanted = {*target.role_keys, *section_keys(item.dumped_as)}
    wanted &= {section.key for section in source.manifest.sections}
    for section, stored in source.read(sorted(wanted)):
        wanted.remove(section.key)
        if section.kind == "role":
            yield role_script(target, section, b"".join(map(bytes, stored)))
        elif section.kind == "database":
            statements = [*map(grant_sql, target.grants), *target.role_settings, *target.role_plan.releases]
            yield encoded("\n".join([*statements, ""]))
            yield f"\\restrict {restrict_key}\n".encode() if restricted else b""
            content = ReplayedSection(
                stored, section, lambda statement: edit(_without_begin_commit(statement)), loader.row_edits
            )
            yield from _without_opening_lines(content)
            yield loader.closing()
            if target.analyse:
                yield loader.widen + b"ANALYZE;\n"
            yield f"\\unrestrict {restrict_key}\n".encode() if restricted else b""
        else:
            loader.sections[section.kind] = b"".join(map(bytes, stored))
    if wanted:
        raise Unproven(f"the snapshot did not deliver {', '.join(sorted(wanted))}")
    yield encoded(_final_statements(locked, target, loader))


def _without_opening_lines(content: ReplayedSection) -> Iterator[bytes | memoryview]:
    r"""Yield a dump without its first lines: the comments, the timeouts and its own ``\restrict``."""
    chunks = iter(content)
    head = bytes(next(chunks))
    yield head.split(b"\n", content.opening)[-1]
    yield from chunks


def _final_statements(locked: LockedServer, target: PreparedRestore, loader: NonSuperuserLoader) -> str:
    """Return the end of the transaction that fills an empty database in place, without its COMMIT.

    It restores privileges and settings, compares the object counts, and records the restore. The database is
    live, so it checks repeatedly that nobody else has created a table there.
    """
    item = loader.item
    login = locked.destination.login
    lines = [
        "SET search_path = pg_catalog;",
        _REQUIRE_STILL_EMPTY,
        loader.rights(_without_begin_commit),
        disable_encoding_conversion(login),
        loader.comparison(),
        *settings_of(item.name, item),
        _REQUIRE_STILL_EMPTY,
        store_record(login, locked.survey.superuser, target.swap_context.record),
    ]
    # The session may outlive this process with the whole script in its buffers, so it checks our lock itself.
    for holder in locked.survey.holders:
        is_held = f"SELECT bool_or(h ->> 'pid' = '{int(holder['pid'])}') FROM unnest({HOLDERS}) h"  # noqa: S608  a number
        lines.append(require(is_held, "the lock of the server was lost"))
    return "\n".join([*lines, ""])
