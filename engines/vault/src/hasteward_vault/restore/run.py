"""The flow of a restore."""

from __future__ import annotations

import contextlib
import re
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import replace

from hasteward import (
    Algorithm,
    ClusterRef,
    EngineContext,
    HastewardError,
    Hint,
    PhaseStarted,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    StepDone,
    Suggestion,
    capture,
    end_orphans,
    outdated,
    record_on_lease,
    restores_on_lease,
    upload,
)
from hasteward_vault.collect.scripts import script
from hasteward_vault.collect.spool import temporary_spool
from hasteward_vault.facts.archive import Archive, unproven_if_damaged
from hasteward_vault.facts.shell import KEEP, RESTORE
from hasteward_vault.restore.health import wait_until_healthy
from hasteward_vault.restore.kept_data import delete_file, kept_by_first_try
from hasteward_vault.restore.preconditions import RestoreTarget, prepare

_SECTION = "raft"
_CLI_FAILED = "load.failed"
#: how the CLI reports the server's refusal: a bad snapshot, no permission, too large. After any other
#: failure the server may install the snapshot, for it goes on without the client.
_REFUSED = re.compile(r"\bCode: (400|403|413)\.")


def restore(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
) -> RestoreOutcome:
    """Restore a snapshot: check, get the plan approved, keep the live data, install, and wait for health."""
    planned = prepare(context, cluster, source, options)
    restores = restores_on_lease(context, cluster)
    if not context.approve(replace(planned.plan, after=restores.last)):
        return RestoreOutcome(planned_only=True)
    restores_on_lease(context, cluster).require_unchanged(restores)
    end_orphans(context, planned.pod)
    with temporary_spool() as spool:
        snapshot = spool.read_ahead(snapshot_stream(source))
        # Check again, because the confirmation prompt may have been open for a long time.
        target = prepare(context, cluster, source, options)
        if (target.leader, target.differences) != (planned.leader, planned.differences):
            raise outdated(f"leader, id or seal of {cluster} have changed")
        kept = _keep_live_data(context, target)
        restores = restores.swapped(context.run.id, context.run.job, ends_later=True)
        record_on_lease(context, cluster, restores)
        context.check_lease()
        context.reporter.emit(PhaseStarted("restore", f"installing the snapshot through {target.leader}"))
        _install(context, target, snapshot)
    context.reporter.emit(StepDone("restore", "the server has installed the snapshot"))
    check = wait_until_healthy(context, cluster, target)
    with contextlib.suppress(HastewardError):  # the data is live
        record_on_lease(context, cluster, restores.ended(context.run.id))
        if any(map(restores.caution, restores.after(""))):
            kept += kept_by_first_try(context, cluster)
    return RestoreOutcome(
        restored=(f"Raft entry {target.index}",),
        kept=kept,
        checks=(
            "every byte was compared with the manifest, and the server verified the snapshot's checksums",
            check,
        ),
    )


def _keep_live_data(context: EngineContext, target: RestoreTarget) -> tuple[str, ...]:
    """Save the live data as a snapshot on the leader's volume, and return its name, ``MEMBER:PATH``.

    Returns no name if the live data is not to be kept.
    """
    if not target.kept:
        return ()
    argv = script(KEEP, *target.access.arguments, target.kept)
    answer = capture(context, target.pod, argv, feed=target.access.feed)
    if answer.exit_status != 0:
        raise RunFailed(
            f"the live data could not be saved on {target.leader}: {' '.join(answer.stderr.split())}",
            hint="nothing was restored; --no-keep-old restores without keeping it"
            ", so that the restore cannot be undone",
            code="restore.keep",
        )
    context.reporter.emit(StepDone("restore", f"the live data is kept in {target.kept}", of_live_data=True))
    return (f"{target.leader}:{target.kept}",)


def _delete_kept(context: EngineContext, target: RestoreTarget) -> None:
    """Delete the copy of the live data after the server has refused the snapshot, so nothing was replaced.

    A failure is ignored: triage reports a file that is left.
    """
    if target.kept:
        with contextlib.suppress(HastewardError):
            delete_file(context, target.pod, target.kept)


def _install(context: EngineContext, target: RestoreTarget, snapshot: Iterable[bytes]) -> None:
    """Upload the snapshot to the leader, which installs it.

    Only an explicit refusal by the server proves that the old data is still live; its kept copy is then
    deleted. After any other failure the server may have installed the snapshot, so the copy stays.
    """
    argv = script(RESTORE, *target.access.arguments_beside_data, "-force" if target.differences else "")
    try:
        upload(
            context,
            target.pod,
            argv,
            snapshot,
            what="the installation of the snapshot",
            algorithm=Algorithm.SHA256,
            feed=target.access.feed,
        )
    except RunFailed as error:
        if error.code != _CLI_FAILED:
            raise
        if not _REFUSED.search(error.message):
            error.hint = _unknown_outcome_hint(target)
            raise
        _delete_kept(context, target)
        raise RunFailed(
            f"{error.message}; the old data is still live",
            hint=_refusal_hint(error),
            code=error.code,
        ) from error
    except HastewardError as error:
        error.hint = _unknown_outcome_hint(target)
        raise


def _unknown_outcome_hint(target: RestoreTarget) -> str:
    """Return the hint for a failure after which it is unknown whether the snapshot was installed."""
    kept = "; the kept file stays" if target.kept else ""
    advice = f"run hasteward triage {target.flags} and check the data"
    return f"either the old or the new data is live: {advice}{kept}"


def _refusal_hint(error: HastewardError) -> str:
    """Return the hint for a snapshot that the server has refused."""
    if "permission denied" in error.message:
        return Hint("this policy allows it: ", Suggestion("get file", arguments=["deploy/vault/repair.hcl"]))
    if "could not verify hash file" in error.message:
        return "the snapshot has other unseal keys than the live cluster; --force installs it anyway"
    return error.hint


def snapshot_stream(source: RestoreSource) -> Iterator[bytes]:
    """Return the stored snapshot as the gzip stream that the server expects.

    Its end is sent only once all of it is verified, so that the server cannot install a damaged snapshot.
    """
    return _gzip_wrapped(_withhold_sums(_chunks(source)))


def _chunks(source: RestoreSource) -> Iterator[memoryview]:
    """Yield the bytes of the backup's Raft section."""
    for _, pieces in source.read([_SECTION]):
        yield from pieces


def _withhold_sums(chunks: Iterable[memoryview]) -> Iterator[bytes | memoryview]:
    """Yield everything before SHA256SUMS at once, and the rest after the whole archive was verified.

    No server installs an archive that lacks its checksums, so a damaged snapshot never goes live.
    """
    archive = Archive()
    held = bytearray()
    for chunk in chunks:
        chunk_offset = archive.length
        with unproven_if_damaged("the stored snapshot"):
            archive.feed(chunk)
        # `proof_offset` is where SHA256SUMS begins; 0 until its header has arrived.
        if not archive.proof_offset:
            yield chunk
            continue
        bytes_before_sums = 0 if held else max(0, archive.proof_offset - chunk_offset)
        if bytes_before_sums:
            yield chunk[:bytes_before_sums]
        held += chunk[bytes_before_sums:]
    with unproven_if_damaged("the stored snapshot"):
        archive.conclude()
    yield bytes(held)


def _gzip_wrapped(chunks: Iterable[bytes | memoryview]) -> Iterator[bytes]:
    """Wrap the archive in gzip, as the server expects. Without compression: its data is encrypted."""
    packer = zlib.compressobj(level=0, wbits=31)
    for chunk in chunks:
        packed = packer.compress(chunk)
        if packed:
            yield packed
    yield packer.flush()
