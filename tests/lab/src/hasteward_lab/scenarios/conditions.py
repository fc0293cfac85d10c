"""Evaluates a scenario's wait conditions and facts against a running lab."""

from __future__ import annotations

import re
from typing import Any

from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand
from hasteward_lab.mariadb.files import ZERO
from hasteward_lab.scenarios import galera
from hasteward_lab.scenarios.model import Answer, Caught, Condition, Fact, Value, Words
from hasteward_lab.state import LabError

STREAMING = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'"


def path_of(lab: Lab, name: str) -> str:
    """Return the API path for a scenario's name: `cluster`, `cluster/status`, `statefulset`, `pods/pg-1`."""
    head, _, rest = name.partition("/")
    if head == "cluster":
        return f"{lab.cluster_path}/{rest}" if rest else lab.cluster_path
    if head == "statefulset":
        return f"/apis/apps/v1/namespaces/{lab.namespace}/statefulsets/{lab.cluster}"
    return f"/api/v1/namespaces/{lab.namespace}/{name}"


def holds(lab: Lab, condition: Condition) -> bool:
    """Return whether a condition is true now; it is false if a member cannot be queried."""
    kind, wanted = condition.chosen
    try:
        return bool(_CONDITIONS[kind](lab, wanted))
    except LabError:
        return False


def proven(lab: Lab, fact: Fact) -> str:
    """Check a fact; returns "" if it holds, otherwise what was found instead."""
    kind, wanted = fact.chosen
    if kind == "says":
        return "" if _log_matches(lab, wanted) else f"{wanted.match!r} was never said"
    if kind == "condition":
        return "" if _has_conditions(lab, wanted) else f"the conditions are not {wanted}"
    try:
        actual = _object_value(lab, wanted) if kind == "value" else _FACT_READERS[kind](lab, wanted)
    except LabError as error:
        actual = str(error)
    return "" if actual == wanted.equals else f"found {actual!r}, not {wanted.equals!r}"


def is_streaming(lab: Lab, member: str) -> bool:
    """Return whether a member reports that it is streaming WAL."""
    return lab.psql(member, STREAMING) == "1"


def is_ready(lab: Lab, member: str) -> bool:
    """Return whether a member's pod is Ready."""
    conditions = lab.pod(member).get("status", {}).get("conditions", [])
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)


def at(data: Any, path: str) -> Any:
    r"""Return the value at a dotted path in JSON data, or None. `\.` stands for a dot within a key."""
    for part in re.split(r"(?<!\\)\.", path):
        key = part.replace("\\.", ".")
        if isinstance(data, list):
            data = data[int(key)] if int(key) < len(data) else None
        else:
            data = data.get(key) if isinstance(data, dict) else None
    return data


def _object_value(lab: Lab, wanted: Value) -> Any:
    return at(lab.client.call("GET", path_of(lab, wanted.object)), wanted.path)


def _log_matches(lab: Lab, wanted: Words) -> bool:
    log = lab.chaos.log(wanted.pod, previous=wanted.previous)
    return re.search(wanted.match, log) is not None


def _has_caught_up(lab: Lab, wanted: Caught) -> bool:
    """Return whether `wanted.pod` has replayed everything that its upstream `wanted.up` has written."""
    if lab.part == "mariadb":
        return galera.caught_up(lab, wanted.pod, wanted.up)
    end = lab.psql(wanted.up, "SELECT pg_current_wal_lsn()")
    return lab.psql(wanted.pod, f"SELECT pg_last_wal_replay_lsn() >= '{end}'") == "t"


def _script_output(lab: Lab, wanted: Answer) -> str:
    done = lab.exec(wanted.pod, ["sh", "-c", wanted.query])
    return (done.stdout + done.stderr).decode(errors="replace").strip()


def ask(lab: Lab, pod: str, sql: str) -> str:
    """Run a query with the client for the lab's database."""
    return lab.mariadb(pod, sql) if lab.part == "mariadb" else lab.psql(pod, sql)


def _galera_file(lab: Lab, wanted: Answer) -> str:
    """Describe a Galera member's state on disk, in the form that scenario files compare with.

    `wanted.query` is `grastate`, `view`, `bootstrap` or `position`. For `grastate` the result is "UUID SEQNO
    SAFE_TO_BOOTSTRAP" with the UUID reduced to `zero` or `own`, such as "own -1 0".
    """
    if wanted.query == "position":
        return str(hand.position(lab, wanted.pod)[1])
    state = hand.state(lab, wanted.pod)[wanted.query]
    if not isinstance(state, dict):
        return str(state).lower()
    uuid_kind = "zero" if state["uuid"] == ZERO else "own"
    return f"{uuid_kind} {state['seqno']} {int(state['safeToBootstrap'])}"


def _has_conditions(lab: Lab, wanted: dict[str, str]) -> bool:
    """Return whether each condition of the MariaDB object, by type, has the wanted status."""
    return all(hand.condition(lab, kind) == value for kind, value in wanted.items())


def _files(lab: Lab, wanted: Answer) -> str:
    """Return the entry `wanted.query` of the summary of a member's data directory, as text."""
    if lab.part == "mariadb":
        return _galera_file(lab, wanted)
    entry = lab.chaos.files(wanted.pod)[wanted.query]
    return " ".join(entry) if isinstance(entry, list) else str(entry).lower()


_FACT_READERS: dict[str, Any] = {
    "answer": lambda lab, wanted: ask(lab, wanted.pod, wanted.query),
    "control": lambda lab, wanted: lab.chaos.control(wanted.pod).get(wanted.query, ""),
    "files": _files,
    "script": _script_output,
}
_CONDITIONS: dict[str, Any] = {
    "ready": lambda lab, names: all(is_ready(lab, name) for name in names),
    "not_ready": lambda lab, names: not any(is_ready(lab, name) for name in names),
    "streaming": lambda lab, names: all(is_streaming(lab, name) for name in names),
    "not_streaming": lambda lab, names: not any(is_streaming(lab, name) for name in names),
    "down": lambda lab, names: all(not lab.chaos.server(name)["answers"] for name in names),
    "caught": _has_caught_up,
    "answer": lambda lab, wanted: ask(lab, wanted.pod, wanted.query) == wanted.equals,
    "wsrep": lambda lab, wanted: all(hand.told(lab, name) == word for name, word in wanted.items()),
    "condition": _has_conditions,
    "reason": lambda lab, words: words in hand.condition(lab, "Ready", "message"),
    "value": lambda lab, wanted: _object_value(lab, wanted) == wanted.equals,
    "says": _log_matches,
}
