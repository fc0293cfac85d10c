"""The lock of a server. MongoDB ties no lock to a connection, so it is a document with a heartbeat.

Each holder inserts the next number, which the unique ``_id`` grants to only one. A shell beside the tools
keeps changing that document, and releases it when its input ends, also if we are killed. If the shell is
killed too, the next run sees that the document stays the same. No clocks are compared.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace

import bson

from hasteward import EngineContext, Refused, RunFailed, Warned, capture
from hasteward_standalone.collect.mongo.archive import Prelude, Writer
from hasteward_standalone.collect.mongo.client import Client, insert, oplog_archive
from hasteward_standalone.collect.mongo.journal import LOCK

#: Arguments: the document, then archives for two beats and the release, as formats of printf; the options.
_HOLD = rf"""trap '' PIPE
trap : TERM HUP INT
claim=$1 tick=$2 tock=$3 release=$4 f=$(cat <&7); shift 4
command -v mongorestore >/dev/null || {{ echo "mongorestore is not installed" >&2; exit 127; }}
put() {{
  bytes=$1; shift
  printf "$bytes" | {{ printf '%s\n' "$f" | mongorestore --config=/dev/fd/7 "$@" 7<&0 <&9 2>&1; }} 9<&0
}}
said=$(put "$claim" "$@" --stopOnError -d {LOCK.database} -c {LOCK.collection} -) ||
  {{ printf 'mongorestore exited with 1: %s\n' "$said" >&2; exit 1; }}
{{
  trap 'kill "$!"; wait; exit' TERM
  while kill -0 $$; do
    for beat in "$tock" "$tick"; do sleep 2 & wait "$!"; put "$beat" "$@" --archive --oplogReplay; done
  done
}} >/dev/null 2>&1 </dev/null &
while read -r _; do echo held; done
kill "$!"
wait
put "$release" "$@" --archive --oplogReplay >/dev/null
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


def _last_claim(context: EngineContext, client: Client) -> _Claim:
    claims = [_Claim(row["_id"], row["run"], row["state"]) for row in client.documents(context, LOCK)]
    return claims[-1] if claims else _Claim(0, "", _RELEASED)


def _held(claim: _Claim, client: Client) -> Refused:
    return Refused(
        f"run {claim.run} is working on {client}", hint="wait until it has ended", code="lock.held"
    )


def require_free(context: EngineContext, client: Client, listing: Prelude) -> int:
    """The number of the last holder. Raises Refused if it is alive."""
    if all(collection.name != LOCK for collection in listing.collections):
        return 0
    first = claim = _last_claim(context, client)
    for _ in range(_READINGS):
        if claim.state == _RELEASED:
            return claim.number
        if claim != first:
            raise _held(claim, client)
        capture(context, client.place, ["sleep", "1"])  # by the clock that heartbeats use
        claim = _last_claim(context, client)
    context.reporter.emit(Warned("lock.expired", f"run {first.run} no longer renews its lock on {client}"))
    return first.number


@contextlib.contextmanager
def locked(context: EngineContext, client: Client) -> Iterator[EngineContext]:
    """Hold the lock; yields a context whose `check_lease` checks it. In Kubernetes the Lease is the lock,
    because a shell in a pod may never learn of our death.
    """
    if client.scratch:
        yield context
        return
    listing = client.listing(context)
    ours = _Claim(require_free(context, client, listing) + 1, context.run.id, _TICK)
    if context.via is None:
        yield context
        return
    payloads = [bson.encode(ours.document())]
    for state in (_TICK, _TOCK, _RELEASED):
        archive = oplog_archive(listing, [insert(LOCK, replace(ours, state=state).document())])
        payloads.append(b"".join(map(Writer().encode, archive)))
    formats = ["".join(f"\\{byte:03o}" for byte in payload) for payload in payloads]
    with client.beside(context, _HOLD, formats, what="the lock") as holder:
        try:
            with client.explained():
                holder.ask("")
        except RunFailed as error:
            if "E11000" in error.message or "NamespaceExists" in error.message:
                raise _held(_last_claim(context, client), client) from error
            raise

        def check() -> None:
            context.check_lease()
            holder.ask("")
            if _last_claim(context, client).run != ours.run:
                raise Refused(
                    f"this run has lost its lock on {client}",
                    hint="wait until other runs have ended, and run the same command again",
                    code="lock.lost",
                )

        try:
            yield replace(context, check_lease=check)
        finally:
            holder.end()
