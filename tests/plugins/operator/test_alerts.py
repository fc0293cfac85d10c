"""Every alert fires in time and not earlier, as tested with promtool."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from hasteward_monitoring.scheduling.metric_families import ATTENTION, FAMILIES, PREFIX

MONITORING = Path(__file__).parents[3] / "deploy" / "monitoring"
ALERTS = MONITORING / "alerts.yaml"
GROUPS = yaml.safe_load(ALERTS.read_text())["groups"]
RULES = {rule["alert"]: rule for group in GROUPS for rule in group["rules"]}
DASHBOARD = json.loads((MONITORING / "dashboard.json").read_text())
LABELS = {PREFIX + family.name: set(family.labels) for family in (ATTENTION, *FAMILIES)}

CLUSTER = {"engine": "cnpg", "namespace": "db", "cluster": "pg"}
REPOSITORY = {"repository": "s3"}
COPY = {"promise": "copy", "repository": "s3", "obstacle": "job.pending"}
PRUNE = {"promise": "prune", "obstacle": "prune.locks"}
LOGS = {"promise": "logs", "repository": "s3", "obstacle": "logs.broken"}
GONE = {"promise": "policy", "obstacle": "policy.gone"}
#: by alert: a metric, its labels, its values for each minute, the last minute without the alert, and the
#: first one with it
CASES: dict[str, tuple[str, dict[str, str], str, int, int]] = {
    "HastewardTaskOverdue": ("promise_broken_seconds", CLUSTER | COPY, "_x9 720+60x9", 8, 9),
    "HastewardLogsNotSaved": ("promise_broken_seconds", CLUSTER | LOGS, "_x9 720+60x9", 8, 9),
    "HastewardUpkeepOverdue": ("promise_broken_seconds", REPOSITORY | PRUNE, "_x9 720+60x9", 8, 9),
    "HastewardProtectionLost": ("promise_broken_seconds", CLUSTER | GONE, "0+60x9", 4, 5),
    "HastewardStatusNotWritten": (
        "promise_broken_seconds",
        CLUSTER | {"promise": "status"},
        "_x9 300x9",
        8,
        9,
    ),
    "HastewardNeedsAttention": ("needs_attention", CLUSTER | {"about": "gap", "code": "x.y"}, "1x9", 4, 5),
    "HastewardFailoverOff": ("needs_attention", CLUSTER | {"code": "repair.paused"}, "_x9 1x9", 8, 9),
    "HastewardStalled": ("step_age_seconds", {}, "0+60x20", 7, 8),
    "HastewardBackupOverdue": ("backup_overdue_seconds", CLUSTER, "0+60x200", 65, 66),
    "HastewardBackupMissing": ("backup_overdue_seconds", CLUSTER, "0+3600x60", 24, 25),
    "HastewardBackupNotVerified": ("backup_verified_age_seconds", CLUSTER, "3024000+60x90", 59, 62),
    "HastewardSplitBrain": ("triage_result", CLUSTER | {"result": "split-brain"}, "1x60", 1, 2),
    "HastewardDatabaseUnhealthy": ("triage_result", CLUSTER | {"result": "unhealthy"}, "1x60", 29, 30),
    "HastewardDatabaseUnknown": ("triage_result", CLUSTER | {"result": "unknown"}, "1x90", 59, 60),
    "HastewardRepairFailed": ("repair_total", CLUSTER | {"status": "failure"}, "0x20 1x20", 20, 22),
    "HastewardRepositoryDamaged": ("repository_check_result", REPOSITORY, "1x10 0x10", 10, 11),
    "HastewardRepositoryNotReady": ("repository_ready", REPOSITORY, "1x10 0x30", 25, 26),
    "HastewardQueueStuck": ("queue_age_seconds", {}, "0+60x100", 70, 71),
    "HastewardApiSilent": ("watch_silence_seconds", {"namespace": "ops", "pod": "p"}, "0+60x20", 5, 6),
    "HastewardDown": ("leader", {"pod": "p"}, "1x10 0x20", 15, 16),
}
#: labels that Prometheus adds
ADDED = {"namespace", "pod"}


@pytest.fixture(scope="module")
def promtool() -> str:
    found = shutil.which("promtool")
    if found is None:
        pytest.skip("promtool is missing; tools/setup fetches it where Debian has it")
    return found


def run(*argv: str) -> None:
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def case(alert: str) -> Iterator[dict[str, Any]]:
    """A test for promtool, which uses the series ALERTS."""
    name, labels, values, silent, firing = CASES[alert]
    state = ",".join(f'{key}="{value}"' for key, value in labels.items())
    kept = {key: value for key, value in labels.items() if key not in {"result", "status"}}
    if alert in {"HastewardProtectionLost", "HastewardStatusNotWritten", "HastewardLogsNotSaved"}:
        del kept["promise"]
    if alert == "HastewardFailoverOff":
        del kept["code"]
    if alert == "HastewardDown":
        kept = {}
    wanted = {
        "alertname": alert,
        "alertstate": "firing",
        "severity": RULES[alert]["labels"]["severity"],
        **kept,
    }
    shown = ",".join(f'{key}="{value}"' for key, value in sorted(wanted.items()))
    expression = f'ALERTS{{alertname="{alert}",alertstate="firing"}}'
    yield {
        "interval": "1m",
        "input_series": [{"series": f"{PREFIX}{name}{{{state}}}", "values": values}],
        "promql_expr_test": [
            {"expr": expression, "eval_time": f"{silent}m", "exp_samples": []},
            {
                "expr": expression,
                "eval_time": f"{firing}m",
                "exp_samples": [{"labels": f"ALERTS{{{shown}}}", "value": 1}],
            },
        ],
    }


@pytest.mark.full_setup
def test_every_alert_fires_in_time_and_not_earlier(promtool: str, tmp_path: Path) -> None:
    assert set(RULES) == set(CASES)
    tests = [each for alert in RULES for each in case(alert)]
    whole = {"rule_files": [str(ALERTS)], "evaluation_interval": "1m", "tests": tests}
    (tmp_path / "tests.yaml").write_text(yaml.safe_dump(whole))

    run(promtool, "check", "rules", "--lint=all", "--lint-fatal", str(ALERTS))
    run(promtool, "test", "rules", str(tmp_path / "tests.yaml"))


def expressions() -> list[str]:
    """The expressions of the dashboard, with replaced variables."""
    panels = [
        *DASHBOARD["panels"],
        *(row for panel in DASHBOARD["panels"] for row in panel.get("panels", [])),
    ]
    asked = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    return [re.sub(r"\$__rate_interval", "5m", re.sub(r"\$(namespace|engine)", ".*", each)) for each in asked]


@pytest.mark.full_setup
def test_the_expressions_of_the_dashboard_are_valid(promtool: str, tmp_path: Path) -> None:
    rules = [{"record": f"r:{number}", "expr": each} for number, each in enumerate(expressions())]
    path = tmp_path / "rules.yaml"
    path.write_text(yaml.safe_dump({"groups": [{"name": "dashboard", "rules": rules}]}))

    assert len(rules) > 10
    run(promtool, "check", "rules", str(path))


def test_alerts_and_dashboard_only_use_existing_metrics_and_labels() -> None:
    for text in [*(rule["expr"] for rule in RULES.values()), *expressions()]:
        names = re.findall(r"hasteward_\w+", text)
        assert names
        assert set(names) <= set(LABELS), text
        labels = {label for name in names for label in LABELS[name]} | ADDED
        used = re.findall(r"(\w+)\s*=~?\s*\"", text)
        grouped = [name for group in re.findall(r"(?:by|on) \(([^)]*)\)", text) for name in group.split(", ")]
        assert {*used, *grouped} <= labels, text
