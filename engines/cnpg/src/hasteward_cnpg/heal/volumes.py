"""Steps on a member's volumes, performed in a helper pod that uses them exclusively."""

from __future__ import annotations

import contextlib
import json
import re
import sys
from dataclasses import dataclass

from hasteward import (
    Absent,
    Act,
    ActState,
    Algorithm,
    Captures,
    ClusterRef,
    EngineContext,
    HastewardError,
    Memo,
    PodRef,
    Progress,
    Record,
    Refused,
    RunFailed,
    StepHandler,
    Suggestion,
    Wait,
    Warned,
    capture,
    download,
    kubectl,
    short,
    watched_captures,
)
from hasteward_cnpg.analyse.authority import CONTAINED, AuthorityDecision, Standing, decide_authority
from hasteward_cnpg.analyse.remedy import may_be_overwritten
from hasteward_cnpg.capture.pgdata import save_pgdata
from hasteward_cnpg.collect.files import DataLocation, read_checksum
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.collect.triage import reread
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.directory import has_nothing_to_capture
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts import shell
from hasteward_cnpg.heal.base import BaseStep, entry_of, helper_of
from hasteward_cnpg.heal.capture_watch import CaptureWatch
from hasteward_cnpg.heal.client import PATIENCE_SECONDS, POLL_SECONDS, ClusterClient, Donor
from hasteward_cnpg.heal.primary_watch import PrimaryWatch, require_primary
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.resources import pod_of
from hasteward_sql.postgresql import ask, one_line

_PROGRESS = re.compile(r"(\d+)/(\d+) kB")
_EXIT = re.compile(r"@@exit (\d+)\s*$")
#: errors of libpq from a server that starts or stops, and from a server that rejects the login
_RESTARTING = re.compile(r"the database system is |terminating connection ")
_REJECTED = re.compile(r"FATAL: |SSL error")
_TAIL_CHARACTERS = 4096
#: stderr goes to stdout, where the progress is parsed; the exit status follows at the end
_WITH_STATUS = r'"$@" 2>&1; echo "@@exit $?"'
#: The same with a heartbeat of NUL bytes, because a tool whose primary hangs prints nothing. A beat is longer
#: than the end of a stream that is held back as a possible trailer.
_WITH_HEARTBEAT = r""""$@" 2>&1 &
p=$!
(trap exit TERM; while sleep 1; do head -c 256 /dev/zero; done) &
b=$!
wait "$p"; s=$?
kill "$b"; wait "$b"
echo "@@exit $s"
"""
_BEAT = "\0"
#: the steps that keep everything else off the volumes, in their order
_ISOLATION = (StepKind.FENCE, StepKind.PAUSE, StepKind.REMOVE, StepKind.HELPER)

#: attempts to read a position: one lost answer should not undo the whole repair
_READ_ATTEMPTS = 3


@dataclass(frozen=True, slots=True)
class VolumeMaintenance:
    """Exclusive access to a member's volumes. `isolation` are the steps that provide it."""

    client: ClusterClient
    isolation: dict[StepKind, StepHandler]

    def isolate(self, context: EngineContext, record: Record) -> PodRef:
        """Make sure that only the helper pod uses the member's volumes, and return that pod.

        All isolation steps are repeated, because any of them may have been undone meanwhile.
        """
        for kind in _ISOLATION:
            entry = entry_of(record, kind)
            self.isolation[kind].do(context, entry.act, record, entry.memo)
        return self.helper(record)

    def helper(self, record: Record) -> PodRef:
        """Return a reference to the helper pod that the journal names."""
        return helper_of(self.client.cluster, entry_of(record, StepKind.HELPER).act)

    def verify_source(self, context: EngineContext, pod: PodRef, record: Record) -> tuple[str, Algorithm]:
        """Check that the helper `pod` reaches the primary, before a rewind or a clone copies from it.

        The server that answers must have the primary's system identifier and timeline, so that no data is
        copied from another server at that address. Return the tested connection string, and the digest
        algorithm that the pod supports for transfers.
        """
        donor: Donor = self.client.donor(context, record)
        conninfo = donor.conninfo(f"hasteward-{record.target.member}")
        answer = capture(context, pod, shell.script(shell.IDENTIFY, conninfo))
        if answer.exit_status != 0:
            raise RunFailed(
                f"{pod.name} cannot reach {donor.name} at {donor.address} for replication:"
                f" {one_line(answer.stderr) or 'no message'}",
                hint=self._unreachable_hint(context, record, donor, one_line(answer.stderr)),
                code="heal.unreachable",
            )
        # IDENTIFY_SYSTEM returns "system identifier|timeline|position|database".
        columns = answer.stdout.decode("utf-8", "replace").strip().split("|")
        system_and_timeline = columns[:2]
        if system_and_timeline != [donor.server.system_id, str(donor.server.timeline)]:
            raise self.client.refused(
                "other_server",
                f"the server at {donor.address} is not {donor.name}:"
                f" it has system identifier {' on timeline '.join(system_and_timeline)}",
            )
        return conninfo, answer.algorithm

    def _unreachable_hint(self, context: EngineContext, record: Record, donor: Donor, error: str) -> str:
        """Return the command to suggest after the helper pod failed to connect to the primary with `error`.

        If the primary is restarting or does not accept writes, the advice is to retry. If it has rejected the
        login, its log says why. Otherwise the connection never arrived, which points to a network policy.
        """
        cluster = self.client.cluster
        if _RESTARTING.search(error) or self.client.in_recovery(context, donor.name) is not False:
            return retry_command(cluster, record)
        if _REJECTED.search(error):
            return commands.logs(cluster, donor.name)
        return kubectl(f"get networkpolicies -n {cluster.namespace}")


def script_arguments(act: Act, *extra: str) -> tuple[str, ...]:
    """Return the positional arguments of a `facts.shell` script that works on a member's volumes.

    All such scripts take the member, its data directory, the run's id, and its WAL directory ("log"; ""
    without a WAL volume). The script's own `extra` arguments follow, then the tablespace directories.
    """
    args = act.args
    common = (act.member, args["data"], args["run"], args["log"])
    tablespaces = json.loads(args["tablespaces"])
    return (*common, *extra, *tablespaces)


class _OutputParser:
    """Turns the output of a tool into progress events, and keeps its last lines."""

    def __init__(self, context: EngineContext, what: str, watch: PrimaryWatch | None) -> None:
        self._context = context
        self._what = what
        self._watch = watch
        self._last_output = context.clock.monotonic()
        self.tail = ""

    def write(self, data: bytes | memoryview) -> None:
        """Keep the end of the tool's output, and report its latest progress, such as ``512/20480 kB``."""
        received = bytes(data).decode("utf-8", "replace")
        text = received.replace(_BEAT, "")
        if text:
            self._last_output = self._context.clock.monotonic()
        if _BEAT in received:
            self._on_heartbeat()
        self.tail = (self.tail + text)[-_TAIL_CHARACTERS:]
        progress = _PROGRESS.findall(text)
        if progress:
            done_kib, total_kib = progress[-1]
            self._context.reporter.emit(Progress("heal", int(done_kib) * 1024, int(total_kib) * 1024))

    def _on_heartbeat(self) -> None:
        """End the tool if the primary is lost, or if only heartbeats arrive, which hide a stalled stream."""
        if self._watch is not None:
            self._watch.check()
        silence = self._context.clock.monotonic() - self._last_output
        if silence > self._context.tuning.stall_seconds:
            raise RunFailed(f"{self._what} has printed nothing for {silence:.0f} s", code="stream.stalled")

    def end(self) -> tuple[int, str]:
        """Return the tool's exit status and, as its error message, its last three lines besides progress.

        The shell around the tool prints the status at the very end, as in ``@@exit 1``.
        """
        match = _EXIT.search(self.tail)
        if match is None:
            raise RunFailed("the tool in the helper pod returned no exit status", code="heal.no_status")
        lines = [line for line in self.tail[: match.start()].splitlines() if line.strip()]
        message = [line for line in lines if not _PROGRESS.search(line)]
        return int(match[1]), one_line(" ".join(message[-3:]))


def run_tool(
    context: EngineContext,
    pod: PodRef,
    argv: list[str],
    *,
    what: str,
    algorithm: Algorithm,
    watch: PrimaryWatch | None = None,
) -> tuple[int, str]:
    """Run a long command in the pod and report its progress. Return its exit status and its last lines.

    `what` names the command in messages. `algorithm` is the digest with which the output's transfer is
    checked. With a `watch`, the command is ended by PrimaryLost as soon as the primary is down.
    """
    output = _OutputParser(context, what, watch)
    wrapped = ["sh", "-c", _WITH_STATUS if watch is None else _WITH_HEARTBEAT, "sh", *argv]
    download(context, pod, wrapped, output.write, what=what, algorithm=algorithm, prompt=sys.maxsize)
    return output.end()


def run_script(context: EngineContext, pod: PodRef, argv: list[str], *, what: str) -> str:
    """Run a short command and return its output. Raises RunFailed if it fails."""
    answer = capture(context, pod, argv)
    if answer.exit_status != 0:
        raise RunFailed(
            f"{what} in {pod} exited with {answer.exit_status}: {one_line(answer.stderr) or 'no message'}",
            code="heal.script",
        )
    return answer.stdout.decode("utf-8", "replace")


@dataclass(frozen=True, slots=True)
class _VolumeStep(StepHandler):
    """Base of the steps on volumes. Only a clone can be undone."""

    volumes: VolumeMaintenance

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the primary or its timeline has changed since the plan was made."""
        del act
        self.volumes.client.planned_donor(context, record)
        return {}


class VerifyData(_VolumeStep):
    """Compares the member with the primary again, now that nothing writes to its files."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Read the stopped member again, and raise Refused if overwriting it could lose more than was
        planned.

        The member may have changed between the plan and its stop. If it had commits of its own then and no
        longer shows them, there is a warning, because the capture that follows cannot be relied on to have
        them.
        """
        del memo
        pod = self.volumes.isolate(context, record)
        wait = Wait(context, "heal", f"the files of {act.member} to be readable")
        for _ in range(_READ_ATTEMPTS):
            evidence = reread(
                context, self.volumes.client.cluster, act.member, DataLocation(pod, act.args["data"])
            )
            decision = decide_authority(evidence)
            standing = decision.standing.get(act.member, Standing.UNKNOWN)
            # Only a failed read is retried. "Illegible" files were read, but give no WAL position.
            if standing is not Standing.UNKNOWN or decision.illegible:
                break
            wait.sleep(POLL_SECONDS)
        illegible = act.member in decision.illegible  # also the case after an interrupted rewind
        if (standing in CONTAINED or illegible) and record.preconditions.get("diverged") == "yes":
            text = f"{act.member} has lost its own commits since the plan was made, so no capture has them"
            if illegible:
                text = f"the files of {act.member} no longer show its commits, so its capture may lack them"
            context.reporter.emit(
                Warned(
                    "heal.branch_gone",
                    f"{text}; the operator rewinds a former primary"
                    "; `hasteward get backups` may list an earlier copy",
                )
            )
        agreed = bool(record.target.gives_up)  # a loss was confirmed; a capture alone is no consent
        # A member that cannot be compared may be overwritten if that was confirmed and it is captured first.
        captured_blind = agreed and record.target.capture and illegible
        was_empty = act.args["empty"] == "yes"
        # A server outlives its deleted files by a minute, and meanwhile a plan cannot read them.
        was_unread = not record.preconditions.get("position") and not record.target.capture
        stopped = evidence.member(act.member)
        if was_unread and stopped is not None and has_nothing_to_capture(stopped.files):
            return
        if not may_be_overwritten(standing, agreed=agreed, empty=was_empty, captured_blind=captured_blind):
            raise self._overwrite_refusal(act.member, standing, decision)

    def _overwrite_refusal(self, member: str, standing: Standing, decision: AuthorityDecision) -> Refused:
        """Return the error that explains how the stopped member differs from what the plan assumed."""
        client = self.volumes.client
        if standing is Standing.NOTHING:
            return client.refused(
                "holds_more", f"{member} has no data now, although it had some when the plan was made"
            )
        detail = "; ".join(question.text for question in decision.questions if question.member == member)
        if not detail:
            branch = decision.branches.get(member)
            detail = branch.text if branch is not None else f"its data is {standing.value}"
        if standing in {Standing.UNKNOWN, Standing.SEEDING}:
            return client.refused(
                "holds_more", f"{member} could not be compared with the primary once it was stopped: {detail}"
            )
        return client.refused(
            "holds_more",
            f"{member} has more data than the plan gives up, as its stopped server shows: {detail}",
        )


@dataclass(frozen=True, slots=True)
class CaptureFiles(_VolumeStep):
    """Saves the member's files as a proven snapshot."""

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Save the member's files in the repository.

        After an interruption the capture starts over, because only a verified snapshot counts.
        """
        del memo
        place = self.place(context, act, record)
        captures = self.captures
        if record.target.remediation.overwrites:  # a promotion has stopped the primary
            watch = CaptureWatch(PrimaryWatch(context, self.volumes.client, record), act.member, place)
            captures = watched_captures(captures, watch.check)
        save_pgdata(
            context,
            self.volumes.client.cluster,
            captures,
            member=act.member,
            ordinal=record.target.ordinal,
            place=place,
        )

    def place(self, context: EngineContext, act: Act, record: Record) -> DataLocation:
        """Get exclusive use of the member's volumes, and return where its files are in the helper pod."""
        return DataLocation(self.volumes.isolate(context, record), act.args["data"])


def retry_command(cluster: ClusterRef, record: Record) -> str:
    """Return the command that tries this repair again.

    A member that a person has fenced is named with ``-i``, because a plain repair leaves it alone.
    """
    command = Suggestion("repair", cluster.flags)
    if any(entry.act.kind == StepKind.UNFENCE for entry in record.entries):
        return command.with_flags(instance=record.target.ordinal)
    return command


def _clone(context: EngineContext, volumes: VolumeMaintenance, act: Act, record: Record) -> None:
    """Copy the primary onto the member's volume with pg_basebackup. The volumes must already be isolated."""
    pod = volumes.helper(record)
    conninfo, algorithm = volumes.verify_source(context, pod, record)
    context.check_lease()
    argv = shell.script(shell.CLONE, *script_arguments(act, conninfo))
    watch = PrimaryWatch(context, volumes.client, record)
    status, message = run_tool(context, pod, argv, what="pg_basebackup", algorithm=algorithm, watch=watch)
    if status != 0:
        raise RunFailed(
            f"cloning {act.member} failed with exit status {status}: {message or 'no message'}",
            hint=retry_command(volumes.client.cluster, record),
            code="heal.clone",
        )


class Clone(_VolumeStep):
    """Clones the primary onto the member's volume, beside the old data."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Clone the primary onto the member's volume, starting over if an earlier run was interrupted."""
        del memo
        self.volumes.isolate(context, record)
        _clone(context, self.volumes, act, record)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove the clone from the member's volume, unless that PVC has been replaced.

        A failure, such as a helper pod that cannot run, is only a warning: the rollback must go on, so that
        reconciliation does not stay paused.
        """
        del memo
        client = self.volumes.client
        try:
            if client.claim_uid(context, act.member) != record.preconditions["claim"]:
                return
            # If somebody has started the member meanwhile, use its own pod instead of stopping it again.
            serves = client.in_service(context, act.member)
            pod = pod_of(client.cluster, act.member) if serves else self.volumes.isolate(context, record)
            run_script(
                context, pod, shell.script(shell.UNCLONE, *script_arguments(act)), what="removing the clone"
            )
        except HastewardError as error:
            copy = f"{act.args['data']}.hasteward-new-{act.args['run']}"
            text = f"an incomplete clone may remain on the volume of {act.member}, {copy}: {error.message}"
            context.reporter.emit(Warned("heal.copy_left", text))


class DeleteData(_VolumeStep):
    """Deletes the member's data to make space for a clone."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's data, after checking that the helper pod can reach the primary.

        Without that check, the member could end up empty and without a source to be cloned from.
        """
        del memo
        pod = self.volumes.isolate(context, record)
        self.volumes.verify_source(context, pod, record)
        context.check_lease()
        run_script(context, pod, shell.script(shell.EMPTY, *script_arguments(act)), what="deleting the data")


def write_wal_record(context: EngineContext, primary: PodRef) -> None:
    """Make the primary write one WAL record, so that a rewound member can become consistent.

    A rewound member must replay past the primary's insert position. If that position is at the start of a WAL
    page, this takes one more record, which an idle primary would not write. A restore point serves as that
    record, because it commits nothing and waits for no standby.
    """
    with contextlib.suppress(HastewardError):  # the member then waits for the primary's next write
        ask(short(context), login_of(primary), "SELECT pg_create_restore_point('hasteward-rewind')")


class Rewind(_VolumeStep):
    """Rewinds the member to where its WAL diverged from the primary's, or else clones it."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Rewind the member. If that fails, or the step says `clone`, delete its data and clone the primary.

        An interrupted rewind leaves the data directory in an unknown state, so it counts as a failure.
        """
        del memo
        pod = self.volumes.isolate(context, record)
        conninfo, algorithm = self.volumes.verify_source(context, pod, record)
        if "clone" not in act.args:
            failure = self._rewind(context, act, record, pod, conninfo=conninfo, algorithm=algorithm)
            if not failure:
                failure = self._why_fork_wal_is_missing(context, act, record)
            if not failure:
                primary = pod_of(self.volumes.client.cluster, record.preconditions["primary"])
                write_wal_record(context, primary)
                return
            # pg_rewind may have run for long, and may have failed because the primary has died.
            require_primary(context, self.volumes.client)
            self.volumes.verify_source(context, self.volumes.isolate(context, record), record)
            text = f"{act.member} cannot be rewound ({failure}); cloning it"
            context.reporter.emit(Warned("heal.rewind_failed", text))
        context.check_lease()
        run_script(context, pod, shell.script(shell.EMPTY, *script_arguments(act)), what="deleting the data")
        _clone(context, self.volumes, act, record)

    def _why_fork_wal_is_missing(self, context: EngineContext, act: Act, record: Record) -> str:
        """Return a message if the primary no longer has the WAL at the step's `fork`; "" if it may have it.

        A rewound member replays the primary's WAL from the fork on, but the checkpoints of a promotion can
        recycle that WAL. pg_rewind does not notice, and the member would wait for ever. Only the steps of a
        promotion have a `fork`.
        """
        if "fork" not in act.args:
            return ""
        donor = self.volumes.client.donor(context, record)
        fork = Lsn.parse(act.args["fork"])
        if donor.server.position is None:
            return ""
        place = DataLocation(pod_of(self.volumes.client.cluster, donor.name), directory="")
        # The checksum's value is not used: the read only shows whether the byte at the fork still exists.
        past_fork = Lsn(fork.position + 1)
        checksum = read_checksum(context, place, donor.server.position, past_fork, donor.server.segment_bytes)
        if isinstance(checksum, Absent):
            return f"{donor.name} no longer has the WAL from {fork} on"
        return ""

    def _rewind(
        self,
        context: EngineContext,
        act: Act,
        record: Record,
        pod: PodRef,
        *,
        conninfo: str,
        algorithm: Algorithm,
    ) -> str:
        """Run pg_rewind. Return "" on success, or the reason why the member has to be cloned instead."""
        context.check_lease()
        argv = shell.script(shell.REWIND, *script_arguments(act, conninfo))
        watch = PrimaryWatch(context, self.volumes.client, record)
        status, message = run_tool(context, pod, argv, what="pg_rewind", algorithm=algorithm, watch=watch)
        if status == 0:
            return ""
        if status == shell.FAILED:  # pg_rewind itself has failed
            return message or "no message"
        if status == shell.BROKEN:
            return "an earlier attempt was interrupted"
        # Any other status is a failure of the script around pg_rewind.
        raise RunFailed(
            f"rewinding {act.member} failed with exit status {status}: {message or 'no message'}",
            hint=retry_command(self.volumes.client.cluster, record),
            code="heal.rewind",
        )


class AdoptNewData(_VolumeStep):
    """Renames the new data to the names that the server uses."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Rename the rewound or cloned directories to the names that the server uses.

        The data directory comes last, so that a server never finds it incomplete. The step's "old" says
        whether to "keep" or "drop" the replaced data.
        """
        del memo
        pod = self.volumes.isolate(context, record)
        context.check_lease()
        argv = shell.script(shell.ADOPT, *script_arguments(act, act.args["old"]))
        run_script(context, pod, argv, what="swapping the data directories")


class DiscardOldData(BaseStep):
    """Deletes the replaced data, in the member's own container."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Delete the member's old data once the member streams; otherwise return why the data is kept.

        If the PVC has been replaced, there is no old data on it, and nothing is done.
        """
        del memo
        if self.client.claim_uid(context, act.member) != record.preconditions["claim"]:
            return None
        why = self._await_streaming(context, act, record)
        if why:
            old = f"{act.args['data']}.hasteward-old-{act.args['run']}"
            return f"it does not stream, so its old data is kept in {old}: {why}"
        context.check_lease()
        pod = pod_of(self.client.cluster, act.member)
        run_script(
            context, pod, shell.script(shell.DISCARD, *script_arguments(act)), what="deleting the old data"
        )
        return None

    def _await_streaming(self, context: EngineContext, act: Act, record: Record) -> str:
        """Check that the cloned member streams, before its old data is deleted. Return why not, or "".

        The check is retried for a while, so that one failed query does not leave the old data on the volume.
        It is made only once if the REJOIN step was postponed, because the member is then known to lack a pod.
        """
        was_postponed = entry_of(record, StepKind.REJOIN).state is ActState.POSTPONED
        wait = Wait(context, "heal", f"{act.member} to stream", 0 if was_postponed else PATIENCE_SECONDS)
        while True:
            why = self.client.why_not_streaming(context, act.member)
            if not why or wait.is_over:
                return why
            wait.sleep(POLL_SECONDS, why)
