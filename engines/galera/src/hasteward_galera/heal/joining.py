"""Steps after which a member serves again: its restart, its return, and what is removed afterwards."""

from __future__ import annotations

from typing import NamedTuple

from hasteward import Act, ActState, EngineContext, Known, Memo, Record, Warned
from hasteward_galera.analyse import Standing, analyse, has_no_socket, is_full, server_of
from hasteward_galera.analyse.release import is_down
from hasteward_galera.collect import read_cluster
from hasteward_galera.collect.login import require_password
from hasteward_galera.evidence import Evidence
from hasteward_galera.facts.volumes import DONOR_FILE, FORGET_DONOR, TIDY, script
from hasteward_galera.heal.data import run_script
from hasteward_galera.heal.fence import begun
from hasteward_galera.heal.members import not_joined, others_of, read_now
from hasteward_galera.heal.switches import Step
from hasteward_galera.heal.waiting import wait_until_nothing
from hasteward_galera.plan.kinds import Kind
from hasteward_galera.resources import CONFIG, DATA, pod_of
from hasteward_sql.mysql.quoting import option_file

#: how long to retry what may resolve by itself
_PATIENCE_SECONDS = 15.0


class Restart(Step):
    """Deletes a pod; its StatefulSet recreates it on the same volumes."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if nobody else serves, or if the member needs no restart any more."""
        self.check_others(context, record)
        if self.client.uid(context, act.member) != record.preconditions["pod"]:
            raise self.client.refused("pod_changed", f"pod {act.member} was replaced since the plan was made")
        if self.has_joined(context, act, record):
            raise self.client.refused("member_well", f"{act.member} is Synced again: it needs no restart")
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Deletes only the pod that the plan is about."""
        del memo
        self.client.delete(context, act.member, record.preconditions["pod"])


class Rejoin(Step):
    """Waits until a member is Synced in one component with the others."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """The timeout is extended while a state transfer makes progress without a restart."""
        del memo
        seen: list[Evidence] = []
        restarted, served = False, context.clock.monotonic()

        def missing() -> str:
            nonlocal restarted, served
            seen[:] = [read_now(context, self.client.cluster)]
            if not is_down(seen[0]):
                served = context.clock.monotonic()
            elif context.clock.monotonic() - served > _PATIENCE_SECONDS:
                text = f"{act.member} cannot join: no server is Primary any more"
                if begun(record, Kind.START, Kind.LATCH) and not seen[0].cluster.suspended:
                    text += "; somebody has resumed the MariaDB, so its operator restarts all members"
                context.reporter.emit(Warned("heal.not_synced", text))
                return ""
            if not restarted and (uid := _given_up(seen[0], act.member)):
                text = f"{act.member} has left the cluster after a failed transfer, and is restarted once"
                context.reporter.emit(Warned("heal.joiner_restarted", text))
                self.client.delete(context, act.member, uid)
                restarted = True
            why = not_joined(seen[0], act.member, others_of(record))
            if why and _has_no_room(seen[0], act.member):
                way = f"the way to a larger one: hasteward triage {self.client.cluster.flags}"
                text = f"{act.member} cannot join: its volume is full; {way}"
                context.reporter.emit(Warned("heal.not_synced", text))
                return ""
            return why

        before: _Transfer | None = None
        while why := wait_until_nothing(
            context, missing, context.tuning.heal_seconds, what=f"{act.member} is not Synced"
        ):
            now = _transfer(seen[0], act.member) if seen else None
            if now is None or (before and (now.restarts != before.restarts or now.used == before.used)):
                break
            before = now
        if why:
            waited = f"{context.tuning.heal_seconds:.0f} s (--heal-timeout)"
            again = f"check again with hasteward triage {self.client.cluster.flags}"
            text = f"{act.member} is not Synced after {waited}: {why}; {again}"
            context.reporter.emit(Warned("heal.not_synced", text))


def _has_no_room(evidence: Evidence, member: str) -> bool:
    """Whether its server has failed to write. A transfer may fill the volume for a moment and succeed."""
    found = evidence.member(member)
    return found is not None and found.disk_full and is_full(found)


def _given_up(evidence: Evidence, member: str) -> str:
    """The UID of its pod if its server has left the cluster, without data of its own; else "".

    After a failed IST a server waits for a restart, but no probe ends it while GaleraReady is False.
    """
    found = evidence.member(member)
    server = server_of(found)
    if found is None or server is None or server.size or not isinstance(found.pod, Known):
        return ""
    return found.pod.value.uid if analyse(evidence).verdict.standings[member] is Standing.CONTAINED else ""


class _Transfer(NamedTuple):
    """The progress of a state transfer: the joiner's restart count, and the bytes on its volume."""

    restarts: int
    used: int


def _transfer(evidence: Evidence, member: str) -> _Transfer | None:
    """The state transfer that the member is receiving; None if there is none."""
    found = evidence.member(member)
    if found and has_no_socket(found) and isinstance(found.pod, Known) and isinstance(found.volume, Known):
        return _Transfer(found.pod.value.restarts, found.volume.value.used)
    return None


class Tidy(Step):
    """Removes the choice of a donor and the old data, in the member's own container."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Only once the member is Synced."""
        del memo
        late = any(
            entry.act.kind == Kind.TIDY and entry.state is ActState.POSTPONED for entry in record.entries
        )
        why = wait_until_nothing(
            context,
            lambda: not_joined(read_now(context, self.client.cluster), act.member, others_of(record)),
            0 if late else _PATIENCE_SECONDS,
            what=f"{act.member} is not Synced",
        )
        if why:
            old = f", and its old data in {DATA}/{act.args['aside']}" if act.args["aside"] else ""
            return f"it is not Synced, so {DONOR_FILE} stays in its configuration{old}: {why}"
        cluster = self.client.cluster
        root_password = require_password(context, cluster, read_cluster(context, cluster))
        context.check_lease()
        argv = script(TIDY, DATA, act.args["aside"], CONFIG, DONOR_FILE, FORGET_DONOR)
        feed = option_file(root_password) if root_password else ""
        run_script(context, pod_of(cluster, act.member), argv, what="removing the old data", feed=feed)
        return None
