"""The defaults the operator writes back into a MariaDB's spec, also while it is suspended."""

from __future__ import annotations

import copy
import datetime as dt
import math
import re
from typing import Any

from hasteward_lab.mariadb.config import LIBRARY
from hasteward_lab.mariadb.names import AGENT_PORT, PORT, PROBE_PORT

Object = dict[str, Any]

_RECOVERY: Object = {
    "minClusterSize": 1,
    "clusterMonitorInterval": "10s",
    "clusterHealthyTimeout": "30s",
    "clusterBootstrapTimeout": "10m",
    "clusterUpscaleTimeout": "5m",
    "clusterDownscaleTimeout": "5m",
    "podRecoveryTimeout": "5m",
    "podSyncTimeout": "5m",
}
_UNITS = {"h": "hours", "m": "minutes", "s": "seconds", "ms": "milliseconds"}


def defaulted(name: str, spec: Object, image: str, operator_image: str) -> Object:
    """Return a copy of a MariaDB's spec with all defaults filled in."""
    result = copy.deepcopy(spec)
    result.setdefault("image", image)
    result.setdefault("port", PORT)
    result.setdefault(
        "rootPasswordSecretKeyRef", {"name": f"{name}-root", "key": "password", "generate": True}
    )
    result.setdefault("myCnfConfigMapKeyRef", {"name": f"{name}-config", "key": "my.cnf"})
    result.setdefault("updateStrategy", {}).setdefault("type", "ReplicasFirstPrimaryLast")
    result.setdefault("tls", {"enabled": True})
    galera = result.setdefault("galera", {})
    if not galera.get("enabled"):
        return result
    galera.setdefault("sst", "mariabackup")
    galera.setdefault("availableWhenDonor", False)
    galera.setdefault("galeraLibPath", LIBRARY)
    galera.setdefault("replicaThreads", 1)
    primary = galera.setdefault("primary", {})
    primary.setdefault("podIndex", 0)
    primary.setdefault("autoFailover", True)
    galera.setdefault("initContainer", {}).setdefault("image", operator_image)
    agent = galera.setdefault("agent", {})
    agent.setdefault("image", operator_image)
    agent.setdefault("port", AGENT_PORT)
    agent.setdefault("probePort", PROBE_PORT)
    agent.setdefault("gracefulShutdownTimeout", "1s")
    if "basicAuth" not in agent:
        agent.setdefault("kubernetesAuth", {"enabled": True})
    else:
        auth = agent["basicAuth"]
        auth.setdefault("username", "mariadb-operator")
        auth.setdefault("passwordSecretKeyRef", {"name": f"{name}-agent-auth", "key": "password"})
    # Recovery is enabled by default only if the whole block is omitted.
    recovery = galera.setdefault("recovery", {"enabled": True})
    recovery.setdefault("enabled", False)
    if recovery["enabled"]:
        for key, value in _RECOVERY.items():
            recovery.setdefault(key, value)
    galera.setdefault("config", {}).setdefault("reuseStorageVolume", False)
    return result


def seconds(text: str) -> float:
    """Parse a duration such as `5m` or `1h30m` into seconds."""
    total = dt.timedelta()
    for amount, unit in re.findall(r"(\d+(?:\.\d+)?)(ms|h|m|s)", text):
        total += dt.timedelta(**{_UNITS[unit]: float(amount)})
    return total.total_seconds()


def least_size(recovery: Object, replicas: int) -> int:
    """Return `minClusterSize` as a number of members. A percentage of the replicas is rounded up."""
    setting = str(recovery.get("minClusterSize", 1))
    if setting.endswith("%"):
        return math.ceil(replicas * float(setting[:-1]) / 100)
    return int(setting)
