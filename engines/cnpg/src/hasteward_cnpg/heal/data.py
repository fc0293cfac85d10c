"""Steps on a member's volumes, performed in a helper pod that uses them exclusively."""

from __future__ import annotations

import contextlib
import json
import re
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
    RunFailed,
    StepHandler,
    Warned,
    capture,
    download,
    short,
)
from hasteward_cnpg.analyse import Standing
from hasteward_cnpg.analyse.authority import CONTAINED, judge
from hasteward_cnpg.analyse.remedy import may_be_overwritten
from hasteward_cnpg.capture import save_pgdata
from hasteward_cnpg.collect import reread
from hasteward_cnpg.collect.files import Place, read_checksum
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence import Lsn
from hasteward_cnpg.facts import shell
from hasteward_cnpg.heal.base import Step, entry_of, helper_of
from hasteward_cnpg.heal.client import PATIENCE_SECONDS, POLL_SECONDS, ClusterClient, Donor
from hasteward_cnpg.plan.acts import Kind
from hasteward_cnpg.resources import pod_of
from hasteward_sql.postgresql.collect.client import ask, one_line

_PROGRESS = re.compile(r"(\d+)/(\d+) kB")
_EXIT = re.compile(r"@@exit (\d+)\s*$")
#: errors of libpq from a server that starts or stops, and from a server that rejects the login
_RESTARTING = re.compile(r"the database system is |terminating connection ")
_REJECTED = re.compile(r"FATAL: |SSL error")
_TAIL = 4096
#: stderr goes to stdout, where the progress is parsed; the exit status follows at the end
_WITH_STATUS = r'"$@" 2>&1; echo "@@exit $?"'
#: the steps that keep everything else off the volumes, in their order
_ISOLATION = (Kind.FENCE, Kind.PAUSE, Kind.REMOVE, Kind.HELPER)

#: attempts to read a position: one lost answer should not undo the whole repair
_READS = 3


@dataclass(frozen=True, slots=True)
class VolumeMaintenance:
    """Exclusive access to a member's volumes. `isolation` are the steps that provide it."""

    client: ClusterClient
    isolation: dict[Kind, StepHandler]

    def isolate(self, context: EngineContext, record: Record) -> PodRef:
        """The helper pod. All isolation steps are repeated, because any of them may have been undone."""
        for kind in _ISOLATION:
            entry = entry_of(record, kind)
            self.isolation[kind].do(context, entry.act, record, entry.memo)
        return self.helper(record)

    def helper(self, record: Record) -> PodRef:
        """The helper pod in the journal."""
        return helper_of(self.client.cluster, entry_of(record, Kind.HELPER).act)

    def source(self, context: EngineContext, pod: PodRef, record: Record) -> tuple[str, Algorithm]:
        """The connection string of the primary, verified in the helper pod by system and timeline."""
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
        found = answer.stdout.decode("utf-8", "replace").strip().split("|")
        wanted = [donor.server.system_id, str(donor.server.timeline)]
        if found[:2] != wanted:
            raise self.client.refused(
                "other_server",
                f"the server at {donor.address} is not {donor.name}:"
                f" it has system identifier {' on timeline '.join(found[:2])}",
            )
        return conninfo, answer.algorithm

    def _unreachable_hint(self, context: EngineContext, record: Record, donor: Donor, error: str) -> str:
        """The network is to blame only if the primary runs and the connection has not reached it."""
        cluster = self.client.cluster
        if _RESTARTING.search(error) or self.client.in_recovery(context, donor.name) is not False:
            return retry_command(cluster, record)
        if _REJECTED.search(error):
            return commands.logs(cluster, donor.name)
        return f"kubectl get networkpolicies -n {cluster.namespace}"


def arguments(act: Act, *more: str) -> tuple[str, ...]:
    """The arguments that all scripts share, with the tablespaces at the end."""
    args = act.args
    return (act.member, args["data"], args["run"], args["log"], *more, *json.loads(args["tablespaces"]))


class _OutputParser:
    """Turns the output of a tool into progress events, and keeps its last lines."""

    def __init__(self, context: EngineContext) -> None:
        self._context = context
        self.tail = ""

    def write(self, data: bytes | memoryview) -> None:
        text = bytes(data).decode("utf-8", "replace")
        self.tail = (self.tail + text)[-_TAIL:]
        found = _PROGRESS.findall(text)
        if found:
            done, about = found[-1]
            self._context.reporter.emit(Progress("heal", int(done) * 1024, int(about) * 1024))

    def end(self) -> tuple[int, str]:
        """The exit status, and the last lines that are not progress."""
        match = _EXIT.search(self.tail)
        if match is None:
            raise RunFailed("the tool in the helper pod returned no exit status", code="heal.no_status")
        lines = [line for line in self.tail[: match.start()].splitlines() if line.strip()]
        message = [line for line in lines if not _PROGRESS.search(line)]
        return int(match[1]), one_line(" ".join(message[-3:]))


def run_tool(
    context: EngineContext, pod: PodRef, argv: list[str], *, what: str, algorithm: Algorithm
) -> tuple[int, str]:
    """Run a long command. Returns its exit status and last lines."""
    output = _OutputParser(context)
    wrapped = ["sh", "-c", _WITH_STATUS, "sh", *argv]
    download(context, pod, wrapped, output.write, what=what, algorithm=algorithm)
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
        """The primary must still be the one of the plan."""
        del act
        self.volumes.client.planned_donor(context, record)
        return {}


class Verify(_VolumeStep):
    """Compares the member with the primary again, now that nothing writes to its files."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Refused unless the member provably has the data that the plan gives up, and no more."""
        del memo
        pod = self.volumes.isolate(context, record)
        for _ in range(_READS):
            evidence = reread(context, self.volumes.client.cluster, act.member, Place(pod, act.args["data"]))
            verdict = judge(evidence)
            standing = verdict.standing.get(act.member, Standing.UNKNOWN)
            if standing is not Standing.UNKNOWN or verdict.illegible:
                break
            context.clock.sleep(POLL_SECONDS)
        illegible = act.member in verdict.illegible  # also after half a rewind
        if (standing in CONTAINED or illegible) and record.preconditions.get("diverged") == "yes":
            text = f"{act.member} has lost its own commits since the plan was made, so no capture has them"
            if illegible:
                text = f"the files of {act.member} no longer show its commits, so its capture may lack them"
            context.reporter.emit(
                Warned("heal.branch_gone", f"{text}; the operator rewinds a former primary")
            )
        agreed = bool(record.target.gives_up)  # a capture for the escrow is no consent to a loss
        blind = agreed and record.target.capture and illegible
        if may_be_overwritten(
            standing, agreed=agreed, empty=act.args["empty"] == "yes", captured_blind=blind
        ):
            return
        if standing is Standing.NOTHING:
            raise self.volumes.client.refused(
                "holds_more", f"{act.member} has no data now, although it had some when the plan was made"
            )
        branch = verdict.branches.get(act.member)
        held = "; ".join(q.text for q in verdict.questions if q.member == act.member)
        held = held or (branch.text if branch is not None else f"its data is {standing.value}")
        if standing in {Standing.UNKNOWN, Standing.SEEDING}:
            raise self.volumes.client.refused(
                "holds_more",
                f"{act.member} could not be compared with the primary once it was stopped: {held}",
            )
        raise self.volumes.client.refused(
            "holds_more",
            f"{act.member} has more data than the plan gives up, as its stopped server shows: {held}",
        )


@dataclass(frozen=True, slots=True)
class Capture(_VolumeStep):
    """Saves the member's files as a proven snapshot."""

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Repeated if an earlier run was interrupted: only a proven snapshot counts."""
        del memo
        save_pgdata(
            context,
            self.volumes.client.cluster,
            self.captures,
            member=act.member,
            ordinal=record.target.ordinal,
            place=self.place(context, act, record),
        )

    def place(self, context: EngineContext, act: Act, record: Record) -> Place:
        """Where the files are read, while nothing else uses them."""
        return Place(self.volumes.isolate(context, record), act.args["data"])


def retry_command(cluster: ClusterRef, record: Record) -> str:
    """Names a member that a person has fenced, because a plain repair leaves it alone."""
    fenced = any(entry.act.kind == Kind.UNFENCE for entry in record.entries)
    return f"hasteward repair {cluster.flags}" + (f" -i {record.target.ordinal}" if fenced else "")


def _clone(context: EngineContext, volumes: VolumeMaintenance, act: Act, record: Record) -> None:
    pod = volumes.helper(record)
    conninfo, algorithm = volumes.source(context, pod, record)
    context.check_lease()
    argv = shell.script(shell.CLONE, *arguments(act, conninfo))
    status, message = run_tool(context, pod, argv, what="pg_basebackup", algorithm=algorithm)
    if status != 0:
        raise RunFailed(
            f"cloning {act.member} failed with {status}: {message or 'no message'}",
            hint=retry_command(volumes.client.cluster, record),
            code="heal.clone",
        )


class Clone(_VolumeStep):
    """Clones the primary onto the member's volume, beside the old data."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Starts over if an earlier run was interrupted."""
        del memo
        self.volumes.isolate(context, record)
        _clone(context, self.volumes, act, record)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove the clone. If no helper pod can run it stays, so that the cluster does not remain paused."""
        del memo
        client = self.volumes.client
        try:
            if client.claim(context, act.member) != record.preconditions["claim"]:
                return
            serves = client.in_service(context, act.member)
            pod = pod_of(client.cluster, act.member) if serves else self.volumes.isolate(context, record)
            run_script(context, pod, shell.script(shell.UNCLONE, *arguments(act)), what="removing the clone")
        except HastewardError as error:
            copy = f"{act.args['data']}.hasteward-new-{act.args['run']}"
            text = f"an incomplete clone may remain on the volume of {act.member}, {copy}: {error.message}"
            context.reporter.emit(Warned("heal.copy_left", text))


class Empty(_VolumeStep):
    """Deletes the member's data to make space for a clone."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """First verifies that the helper pod can reach the primary: an empty member without a source is the
        worst case.
        """
        del memo
        pod = self.volumes.isolate(context, record)
        self.volumes.source(context, pod, record)
        context.check_lease()
        run_script(context, pod, shell.script(shell.EMPTY, *arguments(act)), what="deleting the data")


def write_wal_record(context: EngineContext, primary: PodRef) -> None:
    """A rewound member is consistent only past the primary's insert position. At the start of a WAL page that
    takes one more record, which an idle primary does not write. A restore point commits nothing, and waits
    for no standby.
    """
    with contextlib.suppress(HastewardError):  # the member then waits for the primary's next write
        ask(short(context), login_of(primary), "SELECT pg_create_restore_point('hasteward-rewind')")


class Rewind(_VolumeStep):
    """Rewinds the member to where its WAL diverged from the primary's; clones it if that fails, or if the
    step says `clone`.
    """

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """A directory from an interrupted rewind is in an unknown state, so the member is cloned."""
        del memo
        pod = self.volumes.isolate(context, record)
        source = self.volumes.source(context, pod, record)
        if "clone" not in act.args:
            why = self._rewind(context, act, pod, *source) or self._wal_gone(context, act, record)
            if not why:
                write_wal_record(
                    context, pod_of(self.volumes.client.cluster, record.preconditions["primary"])
                )
                return
            text = f"{act.member} cannot be rewound ({why}); cloning it"
            context.reporter.emit(Warned("heal.rewind_failed", text))
            # pg_rewind may have taken long
            self.volumes.isolate(context, record)
        context.check_lease()
        run_script(context, pod, shell.script(shell.EMPTY, *arguments(act)), what="deleting the data")
        _clone(context, self.volumes, act, record)

    def _wal_gone(self, context: EngineContext, act: Act, record: Record) -> str:
        """Says so if the primary no longer has the WAL at the step's `fork`; "" if it may have.

        The checkpoints of a promotion can recycle it. pg_rewind does not notice, and the member would wait
        for that WAL for ever.
        """
        if "fork" not in act.args:
            return ""
        donor, fork = self.volumes.client.donor(context, record), Lsn.parse(act.args["fork"])
        if donor.server.position is None:
            return ""
        place, after = Place(pod_of(self.volumes.client.cluster, donor.name), ""), Lsn(fork.position + 1)
        found = read_checksum(context, place, donor.server.position, after, donor.server.segment_bytes)
        return f"{donor.name} no longer has the WAL from {fork} on" if isinstance(found, Absent) else ""

    def _rewind(
        self, context: EngineContext, act: Act, pod: PodRef, conninfo: str, algorithm: Algorithm
    ) -> str:
        """Run pg_rewind. Returns why only a clone helps; "" if it has succeeded."""
        context.check_lease()
        argv = shell.script(shell.REWIND, *arguments(act, conninfo))
        status, message = run_tool(context, pod, argv, what="pg_rewind", algorithm=algorithm)
        if status == 0:
            return ""
        if status not in {shell.BROKEN, shell.FAILED}:
            raise RunFailed(
                f"rewinding {act.member} failed with {status}: {message or 'no message'}",
                hint=f"hasteward repair {self.volumes.client.cluster.flags}",
                code="heal.rewind",
            )
        return (message or "no message") if status == shell.FAILED else "an earlier attempt was interrupted"


class Adopt(_VolumeStep):
    """Renames the new data to the names that the server uses."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only renames; the data directory comes last."""
        del memo
        pod = self.volumes.isolate(context, record)
        context.check_lease()
        argv = shell.script(shell.ADOPT, *arguments(act, act.args["old"]))
        run_script(context, pod, argv, what="swapping the data directories")


class Discard(Step):
    """Deletes the replaced data, in the member's own container."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Only once the member streams, and only on the volume that has the replaced data."""
        del memo
        if self.client.claim(context, act.member) != record.preconditions["claim"]:
            return None
        why = self._not_streaming(context, act, record)
        if why:
            old = f"{act.args['data']}.hasteward-old-{act.args['run']}"
            return f"it does not stream, so its old data is kept in {old}: {why}"
        context.check_lease()
        pod = pod_of(self.client.cluster, act.member)
        run_script(context, pod, shell.script(shell.DISCARD, *arguments(act)), what="deleting the old data")
        return None

    def _not_streaming(self, context: EngineContext, act: Act, record: Record) -> str:
        """Retried for a while, so that one lost answer does not keep the old data."""
        put_off = entry_of(record, Kind.REJOIN).state is ActState.POSTPONED
        deadline = context.clock.monotonic() + (0 if put_off else PATIENCE_SECONDS)
        while True:
            why = self.client.not_streaming(context, act.member)
            if not why or context.clock.monotonic() > deadline:
                return why
            context.clock.sleep(POLL_SECONDS)
