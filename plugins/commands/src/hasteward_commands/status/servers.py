"""Ask whether the servers that have no triage answer, as evidence for ``get status``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.app.threads import call_with_timeout, map_in_threads
from hasteward.domain.suggestion import Flags, Suggestion
from hasteward.ports.request import Confirmation
from hasteward_monitoring.scheduling.attention import SERVER_DOWN
from hasteward_monitoring.scheduling.evidence import Evidence, Obstacle

if TYPE_CHECKING:
    from hasteward.domain.cluster import ClusterRef
    from hasteward.ports.request import ClusterRequest
    from hasteward_commands.status.point_in_time import RecoveryCheck

#: among the `unasked` of `LocalMachine`, it leaves this evidence out
SERVERS = "servers"
_ANSWER_SECONDS = 60


def down_servers(
    run: Execution, named: Mapping[str, ClusterRequest], checks: Mapping[ClusterRef, RecoveryCheck]
) -> dict[str, str]:
    """Return why each of the `named` clusters' servers does not answer, without those that do.

    A server that has just answered the check of its recovery is not asked again.
    """
    names = [name for name, request in named.items() if not checks[request.cluster].has_reached_server]
    reasons = map_in_threads([named[name] for name in names], partial(_down_reason, run))
    return {name: reason for name, reason in zip(names, reasons, strict=True) if reason}


def down_evidence(named: Mapping[str, ClusterRequest], down: Mapping[str, str]) -> Iterator[Evidence]:
    """Yield the evidence for each server that is `down`."""
    for name, reason in down.items():
        cluster = named[name].cluster
        command = Suggestion("doctor", Flags(cluster=name) if name else cluster.flags)
        yield Evidence(cluster, (Obstacle("server", SERVER_DOWN, "server does not answer", reason, command),))


def _down_reason(outer: Execution, request: ClusterRequest) -> str:
    """Return why the cluster's server does not answer; "" if it does, or the engine cannot tell."""
    # a run of its own, because the steps and warnings of a login are no part of the status
    run = Execution("get status", replace(outer.world, loaded=outer.plugins), Confirmation())
    try:
        engine = run.plugins.engine(request.cluster.engine)
        if not engine.supports("down_reason"):
            return ""
        ask = partial(engine.hooks.down_reason, context=run.context(request), cluster=request.cluster)
        return run.recorder.clean(call_with_timeout(ask, _ANSWER_SECONDS) or "")
    except TimeoutError:
        return f"no answer within {_ANSWER_SECONDS} s"
    except Exception:  # noqa: BLE001  another failure, such as a refused login, shows no stopped server
        return ""
    finally:
        run.release()
