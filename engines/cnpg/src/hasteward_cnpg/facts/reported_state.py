"""The parts of a Cluster's status that running instances act on, and the primary's isolation check. Pure.

The liveness probe of a primary that misses the API server fails if any one address in
``instancesReportedState`` does not answer. ``instancesStatus.healthy`` selects the synchronous standbys.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from hasteward_cnpg.facts.objects import mapping, parse_cluster, parse_pod
from hasteward_cnpg.resources import CONTAINER

#: Calls both probes of the instance manager, as the kubelet does. Each fetches the Cluster, and keeps it for
#: the isolation check. Fails unless both answer. The images have openssl, but no HTTP client.
CALL_PROBES: Final = r"""
for p in healthz readyz; do
  printf 'GET /%s HTTP/1.0\r\n\r\n' "$p" | openssl s_client -quiet -connect 127.0.0.1:8000 2>/dev/null |
    grep -q '^HTTP/' || exit
done
"""
_MISSED_FETCH = re.compile(r'"apiServerReachable":\s*false')
_DEFAULT_PROBE_SECONDS: Final = 10

_Object = Mapping[str, Any]


def status_changes(cluster: _Object, pods: Mapping[str, _Object], leaving: str = "") -> dict[str, Any]:
    """Return the merge patch that brings the Cluster's status up to date with its `pods`; {} if it is.

    An address goes if its pod is gone, or is that of the member `leaving`. All others stay, so the isolation
    check keeps working. A fenced member is not healthy, although its pod stays ready for half a minute.
    """
    status = mapping(cluster.get("status"))
    changes: dict[str, Any] = {}
    dead = [
        name
        for name, state in mapping(status.get("instancesReportedState")).items()
        if name == leaving or not _runs_at(pods.get(name), mapping(state).get("ip"))
    ]
    if dead:
        changes["instancesReportedState"] = dict.fromkeys(dead)
    facts = parse_cluster(cluster)
    healthy = {name for name, pod in pods.items() if parse_pod(pod).serving and not facts.is_fenced(name)}
    if "instancesStatus" in status and healthy != facts.reported_ready:
        changes["instancesStatus"] = {"healthy": sorted(healthy) or None}
    return changes


def _runs_at(pod: _Object | None, address: str | None) -> bool:
    """Return whether the operator would list this pod with this address. Old versions list no address."""
    if pod is None:
        return False
    facts = parse_pod(pod)
    is_active = facts.phase not in {"Pending", "Succeeded", "Failed"} and not facts.terminating
    return is_active and address in {None, mapping(pod.get("status")).get("podIP")}


def checks_isolation(cluster: _Object) -> bool:
    """Return whether the Cluster has the isolation check, which the operator enables from 1.27 on."""
    liveness = mapping(mapping(mapping(cluster.get("spec")).get("probes")).get("liveness"))
    return bool(mapping(liveness.get("isolationCheck")).get("enabled"))


def probe_seconds(pod: _Object) -> float:
    """Return the time within which the kubelet calls both the liveness and the readiness probe."""
    containers = map(mapping, mapping(pod.get("spec")).get("containers") or ())
    container = next((row for row in containers if row.get("name") == CONTAINER), {})
    probes = (mapping(container.get(kind)) for kind in ("livenessProbe", "readinessProbe"))
    return max(float(probe.get("periodSeconds") or _DEFAULT_PROBE_SECONDS) for probe in probes)


def missed_fetches(log: Iterable[str]) -> set[str]:
    """Return the lines in which an instance manager says that a probe has not reached the API server."""
    return {line for line in log if _MISSED_FETCH.search(line)}
