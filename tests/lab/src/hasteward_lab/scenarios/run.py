"""Walks through a scenario's steps in a running lab."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable
from typing import Any

from hasteward_lab.chaos.actions import action
from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand
from hasteward_lab.scenarios import conditions, galera
from hasteward_lab.scenarios.model import (
    Caught,
    Condition,
    Copy,
    Create,
    Patch,
    Run,
    Scenario,
    Sql,
    Step,
    SwitchWal,
    Wait,
    Write,
)
from hasteward_lab.state import LabError

Say = Callable[[str], None]

LEDGER = "lab_ledger"
_CREATE_LEDGER = (
    f"CREATE TABLE IF NOT EXISTS {LEDGER} (mark text NOT NULL, n int NOT NULL, body text NOT NULL)"
)
_PROMOTES_WITHIN = 20.0


def start(scenario: Scenario, name: str | None, *, keep: bool, say: Say) -> Lab:
    """Start the lab for a scenario; `reach` then runs its steps."""
    options: dict[str, Any] = {}
    if scenario.level:
        options["level"] = scenario.level
    if scenario.spec:
        options["spec"] = scenario.spec
    if scenario.engine == "galera":
        options["part"] = "mariadb"
    return Lab.up(
        name,
        scenario.members,
        volume_size=scenario.volume_size,
        time_scale=scenario.time_scale,
        keep=keep,
        say=say,
        **options,
    )


def reach(lab: Lab, scenario: Scenario, say: Say = lambda _message: None) -> None:
    """Bring a fresh lab into the scenario's state; LabError names the step that failed."""
    for number, step in enumerate(scenario.steps, 1):
        kind, wanted = step.chosen
        say(f"{number}/{len(scenario.steps)} {_describe(step)}")
        try:
            _STEPS[kind](lab, wanted)
        except LabError as error:
            raise LabError(f"{scenario.name}: step {number} ({_describe(step)}): {error}") from None


def _describe(step: Step) -> str:
    """Summarize a step on one line, such as "write pod:pg-1,mark:before"."""
    kind, wanted = step.chosen
    if isinstance(wanted, str | float | int):
        return f"{kind} {wanted}"
    data = wanted if isinstance(wanted, dict) else wanted.model_dump(exclude_unset=True)
    as_json = json.dumps(data, separators=(",", ":"), default=str)
    unquoted = as_json.translate(str.maketrans("", "", '"{}'))
    text = " ".join(unquoted.split())
    return f"{kind} {text}"[:110]


def _write(lab: Lab, wanted: Write) -> None:
    """Commit rows with the step's mark to the ledger table, creating the table if needed."""
    if lab.part == "mariadb":
        galera.write(lab, wanted)
        return
    rows = f"VALUES ('{wanted.mark}', generate_series(1, {wanted.rows}), 'x')"
    lab.psql(wanted.pod, f"SET client_min_messages = error; {_CREATE_LEDGER}; INSERT INTO {LEDGER} {rows}")


def _sql(lab: Lab, wanted: Sql) -> None:
    if lab.part == "mariadb":
        lab.mariadb(wanted.pod, _with_addresses(lab, wanted.run), wanted.database)
        return
    lab.psql(wanted.pod, _with_addresses(lab, wanted.run), wanted.database or "postgres")


def _with_addresses(lab: Lab, text: str) -> str:
    """Replace each placeholder such as `${pg-2}` with that pod's IP address."""
    return re.sub(r"\$\{((?:pg|db)-\d+)\}", lambda match: str(lab.pod(match[1])["status"]["podIP"]), text)


def _run_script(lab: Lab, wanted: Run) -> None:
    done = lab.exec(wanted.pod, ["sh", "-c", _with_addresses(lab, wanted.script)])
    if done.returncode:
        raise LabError(f"ended with {done.returncode}: {done.stderr.decode(errors='replace').strip()}")


def _run_action(lab: Lab, wanted: dict[str, Any]) -> None:
    """Run an action of `hasteward lab break`, with defaults for the arguments that the step omits."""
    given = dict(wanted)
    chosen = action(given.pop("action"))
    defaults: dict[str, Any] = {}
    for argument in chosen.arguments:
        name = argument.name.lstrip("-").replace("-", "_")
        if argument.many:
            defaults[name] = []
        elif argument.flag:
            defaults[name] = bool(argument.default)
        else:
            defaults[name] = argument.default
    unknown = set(given) - set(defaults)
    if unknown:
        raise LabError(f"{chosen.name} does not know {', '.join(sorted(unknown))}")
    chosen.call(lab, defaults | given)


def _wait(lab: Lab, wanted: Wait) -> None:
    deadline = time.monotonic() + wanted.within
    while not conditions.holds(lab, wanted.until):
        if time.monotonic() > deadline:
            raise LabError(f"was not so after {wanted.within:g} s")
        time.sleep(0.1)


def _settle(lab: Lab, member: str) -> None:
    """Wait until all other members have replayed what `member` has written."""
    for other in {pod for pod in lab.pods if pod.startswith(f"{lab.cluster}-")} - {member}:
        _wait(lab, Wait(until=Condition(caught=Caught(pod=other, up=member))))


def _copy_file(lab: Lab, wanted: Copy) -> None:
    read = lab.exec(wanted.source, ["sh", "-c", f'cat "$PGDATA/{wanted.path}"'])
    if read.returncode:
        raise LabError(read.stderr.decode(errors="replace").strip())
    written = lab.exec(wanted.target, ["sh", "-c", f'cat > "$PGDATA/{wanted.path}"'], read.stdout)
    if written.returncode:
        raise LabError(written.stderr.decode(errors="replace").strip())


def _promote(lab: Lab, member: str) -> None:
    """Promote a standby with SQL, bypassing the operator, and wait until it has left recovery."""
    lab.psql(member, f"SELECT pg_promote(true, {int(_PROMOTES_WITHIN)})")
    deadline = time.monotonic() + _PROMOTES_WITHIN
    while lab.psql(member, "SELECT pg_is_in_recovery()") != "f":
        if time.monotonic() > deadline:
            raise LabError(f"{member} does not promote")
        time.sleep(0.1)
    # The new timeline reaches pg_control with the checkpoint after the promotion.
    lab.psql(member, "CHECKPOINT")


def _switch_wal(lab: Lab, wanted: SwitchWal) -> None:
    for _ in range(wanted.times):
        lab.psql(wanted.pod, "SELECT pg_logical_emit_message(false, 'lab', 'x')")
        lab.psql(wanted.pod, "SELECT pg_switch_wal()")
    lab.psql(wanted.pod, "CHECKPOINT")


def _annotate(lab: Lab, wanted: dict[str, dict[str, str | None]]) -> None:
    for name, changes in wanted.items():
        lab.client.call("PATCH", conditions.path_of(lab, name), {"metadata": {"annotations": changes}})


def _patch(lab: Lab, wanted: Patch) -> None:
    lab.client.call("PATCH", conditions.path_of(lab, wanted.object), wanted.merge)


def _create(lab: Lab, wanted: Create) -> None:
    lab.client.call("POST", conditions.path_of(lab, wanted.object), wanted.body)


def _operator(lab: Lab, wanted: str) -> None:
    """Put the database operator into the state `up`, `down` or `idle`."""
    switch: Callable[[], None] | None = getattr(lab, f"operator_{wanted}", None)
    if switch is not None:
        switch()


def _switchover(lab: Lab, member: str) -> None:
    """Ask the operator for a switchover to `member` by patching the Cluster's status."""
    status = {
        "targetPrimary": member,
        "phase": "Switchover in progress",
        "phaseReason": f"Switching over to {member}",
    }
    lab.client.call("PATCH", conditions.path_of(lab, "cluster/status"), {"status": status})


def _pause(_lab: Lab, seconds: float) -> None:
    time.sleep(seconds)


_STEPS: dict[str, Callable[[Lab, Any], None]] = {
    "write": _write,
    "settle": _settle,
    "copy_file": _copy_file,
    "sql": _sql,
    "run": _run_script,
    "do": _run_action,
    "wait": _wait,
    "promote": _promote,
    "checkpoint": lambda lab, member: _sql(lab, Sql(pod=member, run="CHECKPOINT")),
    "switch_wal": _switch_wal,
    "annotate": _annotate,
    "patch": _patch,
    "create": _create,
    "operator": _operator,
    "switchover": _switchover,
    "pause": _pause,
    "shut_down": lambda lab, pod: lab.shut_down(pod),
    "scale": hand.scale,
    "suspend": lambda lab, on: hand.suspend(lab, on=on),
    "edit": lambda lab, wanted: lab.chaos.edit(wanted.pod, wanted.path, wanted.old, wanted.new),
    "latch": lambda lab, on: hand.latch(lab, on=on),
    "put": lambda lab, wanted: lab.chaos.put(wanted.pod, wanted.path, wanted.text),
}
