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
from hasteward_standalone.collect.mongo.archive import Name, Prelude, Writer
from hasteward_standalone.collect.mongo.client import Client, insert, oplog_archive
from hasteward_standalone.collect.mongo.journal import lock_in

#: Arguments: the document, two beats and the release, as formats of printf; the commands for the document and
#: for the others, in quotes; the options.
_HOLD = r"""trap '' PIPE
trap : TERM HUP INT
claim=$1 tick=$2 tock=$3 release=$4 first=$5 later=$6 f=$(cat <&7); shift 6
command -v mongorestore >/dev/null || { echo "mongorestore is not installed" >&2; exit 127; }
put() {
  bytes=$1 words=$2; shift 2
  eval "set -- $words \"\$@\""
  printf "$bytes" | { printf '%s\n' "$f" | "$@" --config=/dev/fd/7 7<&0 <&9 2>&1; } 9<&0
}
said=$(put "$claim" "$first" "$@") ||
  { printf 'mongorestore exited with 1: %s\n' "$said" >&2; exit 1; }
{
  trap 'kill "$!"; wait; exit' TERM
  while kill -0 $$; do
    for beat in "$tock" "$tick"; do sleep 2 & wait "$!"; put "$beat" "$later" "$@"; done
  done
} >/dev/null 2>&1 </dev/null &
while read -r _; do echo held; done
kill "$!"
wait
put "$release" "$later" "$@" >/dev/null
"""
_TICK, _TOCK, _RELEASED = "tick", "tock", "released"
#: a holder is dead if so many readings, a second apart, are the same
_READINGS = 15


@dataclass(frozen=True, slots=True)
class _Claim:
    number: int
    run: str
    state: str

    def document(self) -> dict[str, object]:
        return {"_id": self.number, "run": self.run, "state": self.state}


def _last_claim(context: EngineContext, client: Client, lock: Name) -> _Claim:
    claims = [_Claim(row["_id"], row["run"], row["state"]) for row in client.documents(context, lock)]
    return claims[-1] if claims else _Claim(0, "", _RELEASED)


def _held(claim: _Claim, client: Client) -> Refused:
    return Refused(
        f"run {claim.run} is working on {client}", hint="wait until it has ended", code="lock.held"
    )


def require_free(context: EngineContext, client: Client, listing: Prelude, *, but: str = "") -> None:
    """Raises Refused if a lock is held, other than that in the database `but`."""
    for name in listing.names:
        if name == lock_in(name.database) and name.database != but:
            _last_holder(context, client, name)


def _last_holder(context: EngineContext, client: Client, lock: Name) -> int:
    """Its number. Raises Refused if it is alive."""
    first = claim = _last_claim(context, client, lock)
    for _ in range(_READINGS):
        if claim.state == _RELEASED:
            return claim.number
        if claim != first:
            raise _held(claim, client)
        capture(context, client.place, ["sleep", "1"])  # by the clock that heartbeats use
        claim = _last_claim(context, client, lock)
    context.reporter.emit(Warned("lock.expired", f"run {first.run} no longer renews its lock on {client}"))
    return first.number


def _arguments(listing: Prelude, lock: Name, claim: _Claim, *, oplog: bool) -> list[str]:
    """Those of `_HOLD`."""
    where = [f"--db={lock.database}", f"--collection={lock.collection}"]
    changes = [replace(claim, state=state).document() for state in (_TICK, _TOCK, _RELEASED)]
    if oplog:
        later = ["mongorestore", "--archive", "--oplogReplay"]
        archives = (oplog_archive(listing, [insert(lock, change)]) for change in changes)
        payloads = [b"".join(map(Writer().encode, archive)) for archive in archives]
    else:
        later = ["mongoimport", "--mode=upsert", *where]
        payloads = [json.dumps(change).encode() for change in changes]
    payloads.insert(0, bson.encode(claim.document()))
    formats = ("".join(f"\\{byte:03o}" for byte in payload) for payload in payloads)
    return [*formats, shlex.join(["mongorestore", "--stopOnError", *where, "-"]), shlex.join(later)]


@contextlib.contextmanager
def locked(context: EngineContext, client: Client, *, oplog: bool) -> Iterator[EngineContext]:
    """Hold the lock in the client's home; yields a context whose `check_lease` checks it. `oplog` is whether
    the login may apply one. In Kubernetes the Lease is the lock, because a shell in a pod may never learn of
    our death.
    """
    if client.scratch:
        yield context
        return
    listing, lock = client.listing(context), lock_in(client.home)
    exists = lock in listing.names
    ours = _Claim(_last_holder(context, client, lock) + 1 if exists else 1, context.run.id, _TICK)
    if context.via is None:
        yield context
        return
    arguments = _arguments(listing, lock, ours, oplog=oplog)
    with client.beside(context, _HOLD, arguments, what="the lock") as holder:
        try:
            with client.explained():
                holder.ask("")
        except RunFailed as error:
            if "E11000" in error.message or "NamespaceExists" in error.message:
                raise _held(_last_claim(context, client, lock), client) from error
            raise

        def check() -> None:
            context.check_lease()
            holder.ask("")
            if _last_claim(context, client, lock).run != ours.run:
                raise Refused(
                    f"this run has lost its lock on {client}",
                    hint="wait until other runs have ended, and run the same command again",
                    code="lock.lost",
                )

        try:
            yield replace(context, check_lease=check)
        finally:
            holder.end()
