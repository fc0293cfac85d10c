"""The lock of a server. MongoDB ties no lock to a connection, so it is a document with a heartbeat.

Each holder inserts the next number, which the unique ``_id`` grants to only one. A shell beside the tools
keeps changing that document, and releases it when its input ends, also if we are killed. If the shell is
killed too, the next run sees that the document stays the same. No clocks are compared.
"""

from __future__ import annotations

import contextlib
import json
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace

import bson

from hasteward import EngineContext, Refused, RunFailed, Warned, capture
from hasteward_standalone.mongo.collect.archive import ArchiveWriter, CollectionName, Prelude
from hasteward_standalone.mongo.collect.client import Client, insert, oplog_archive
from hasteward_standalone.mongo.collect.journal import lock_in

# shellcheck disable=SC2059  # the documents are given as formats
#: Arguments: the document, two beats and the release, as formats of printf; the commands for the document and
#: for the others, in quotes; the options.
#: A new child of a shell that traps TERM can lose that signal, so the heartbeat is started without the trap.
#: If the tool fails before it reads, printf would report a broken pipe, which is not the cause.
_HOLD = r"""trap '' PIPE
trap : TERM HUP INT
claim=$1 tick=$2 tock=$3 release=$4 first=$5 later=$6 f=$(cat <&7); shift 6
command -v mongorestore >/dev/null || { echo "mongorestore is not installed" >&2; exit 127; }
put() {
  bytes=$1 words=$2; shift 2
  eval "set -- $words \"\$@\""
  printf "$bytes" 2>/dev/null |
    { printf '%s\n' "$f" 2>/dev/null | "$@" --config=/dev/fd/7 7<&0 <&9 2>&1; } 9<&0
}
if ! said=$(put "$claim" "$first" "$@"); then
  failed=$(printf '\tFailed: ')
  case $said in *"$failed"*) said=${said##*"$failed"}; said=${said%%'
'*} ;; esac
  printf 'mongorestore exited with 1: %s\n' "$said" >&2; exit 1
fi
trap - TERM
{
  trap 'kill "$!"; wait; exit' TERM
  while kill -0 $$; do
    for beat in "$tock" "$tick"; do sleep 2 & wait "$!"; put "$beat" "$later" "$@"; done
  done
} >/dev/null 2>&1 </dev/null &
trap : TERM
while read -r _; do echo held; done
kill "$!"
wait
put "$release" "$later" "$@" >/dev/null
"""
_TICK, _TOCK, _RELEASED = "tick", "tock", "released"
#: a holder is dead if its claim is unchanged in this many readings, a second apart
_READINGS = 15


@dataclass(frozen=True, slots=True)
class _Claim:
    """A run's document in the lock collection. While it holds the lock, `state` alternates as a heartbeat."""

    number: int
    run: str
    state: str

    def document(self) -> dict[str, object]:
        return {"_id": self.number, "run": self.run, "state": self.state}


def _last_claim(context: EngineContext, client: Client, lock: CollectionName) -> _Claim:
    """Return the newest claim of the lock; a released claim with number 0 if there is none."""
    claims = [_Claim(row["_id"], row["run"], row["state"]) for row in client.documents(context, lock)]
    return claims[-1] if claims else _Claim(0, "", _RELEASED)


def _lock_held_error(claim: _Claim, client: Client) -> Refused:
    return Refused(
        f"run {claim.run} is working on {client}", hint="wait until it has ended", code="lock.held"
    )


def require_free(context: EngineContext, client: Client, listing: Prelude, *, but: str = "") -> None:
    """Raise Refused if a live run holds any lock in the server. The lock in the database `but` is ignored."""
    for name in listing.names:
        if name == lock_in(name.database) and name.database != but:
            _require_released(context, client, name)


def _require_released(context: EngineContext, client: Client, lock: CollectionName) -> int:
    """Raise Refused if a live run holds the lock. Otherwise, return the number of the last claim.

    A holder keeps changing its claim as a heartbeat, so the claim is polled every second. If it never
    changes, the holder has died, and the lock counts as free.
    """
    first = claim = _last_claim(context, client, lock)
    for _ in range(_READINGS):
        if claim.state == _RELEASED:
            return claim.number
        if claim != first:
            raise _lock_held_error(claim, client)
        capture(context, client.place, ["sleep", "1"])  # by the clock that heartbeats use
        claim = _last_claim(context, client, lock)
    context.reporter.emit(Warned("lock.expired", f"run {first.run} no longer renews its lock on {client}"))
    return first.number


def _as_printf_format(payload: bytes) -> str:
    """Encode bytes as octal escapes for printf, so that binary data can be passed as a shell argument."""
    return "".join(f"\\{byte:03o}" for byte in payload)


def _holder_arguments(listing: Prelude, lock: CollectionName, claim: _Claim, *, oplog: bool) -> list[str]:
    """Return the arguments of the script that holds the lock.

    These are the claim, two heartbeats and the release as printf formats, then the commands that insert and
    update the claim. With `oplog`, updates are replayed by mongorestore; otherwise mongoimport writes them.
    """
    collection_options = [f"--db={lock.database}", f"--collection={lock.collection}"]
    changes = [replace(claim, state=state).document() for state in (_TICK, _TOCK, _RELEASED)]
    if oplog:
        update_command = ["mongorestore", "--archive", "--oplogReplay"]
        archives = (oplog_archive(listing, [insert(lock, change)]) for change in changes)
        payloads = [b"".join(map(ArchiveWriter().encode, archive)) for archive in archives]
    else:
        update_command = ["mongoimport", "--mode=upsert", *collection_options]
        payloads = [json.dumps(change).encode() for change in changes]
    payloads.insert(0, bson.encode(claim.document()))
    formats = map(_as_printf_format, payloads)
    return [
        *formats,
        shlex.join(["mongorestore", "--stopOnError", *collection_options, "-"]),
        shlex.join(update_command),
    ]


@contextlib.contextmanager
def locked(context: EngineContext, client: Client, *, oplog: bool) -> Iterator[EngineContext]:
    """Hold the lock in the client's home database, and yield a context whose `check_lease` checks it.

    `oplog` says whether the login may replay an oplog. In Kubernetes the lock is only checked and the Lease
    protects the run, because a shell in a pod may never notice that hasteward has died.
    """
    if client.scratch:  # no other run can reach this server
        yield context
        return
    listing = client.listing(context)
    lock = lock_in(client.home)
    last_number = _require_released(context, client, lock) if lock in listing.names else 0
    our_claim = _Claim(last_number + 1, context.run.id, _TICK)
    if context.via is None:  # in Kubernetes
        yield context
        return
    arguments = _holder_arguments(listing, lock, our_claim, oplog=oplog)
    with client.start_script(context, _HOLD, arguments, what="the lock") as holder:
        try:
            with client.explaining_errors():
                holder.ask("")  # the script answers once it has inserted our claim
        except RunFailed as error:
            # A duplicate key or collection means that another run was faster with its claim.
            if "E11000" in error.message or "NamespaceExists" in error.message:
                raise _lock_held_error(_last_claim(context, client, lock), client) from error
            raise

        def check() -> None:
            """Raise if the shell that holds the lock no longer answers, or another run has taken the lock."""
            context.check_lease()
            holder.ask("")
            if _last_claim(context, client, lock).run != our_claim.run:
                raise Refused(
                    f"this run has lost its lock on {client}",
                    hint="wait until other runs have ended, and run the same command again",
                    code="lock.lost",
                )

        try:
            yield replace(context, check_lease=check)
        finally:
            holder.end()
