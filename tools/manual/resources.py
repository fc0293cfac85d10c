"""resources.md, from the models of the custom resources and the annotations that are read."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from definitions import DEFINITIONS, Definition, structural
from pieces import code, table

from hasteward_operator.policies.rules import PREFIX, SETTINGS

INTRODUCTION = """\
`kubectl apply --server-side -k deploy/crds` installs the CRDs. `kubectl explain backuppolicy.spec` shows
the fields, and `kubectl get bp` lists the policies.

Every option for a repository accepts a BackupRepository: `--backups-path kubernetes:NAME`,
`--to kubernetes:NAME`. hasteward then reads the object, the Secret with its password and the Secret with its
credentials, but no other Secret. Flags for a password or credentials file override the object. To create the
repository itself, run `hasteward init --backups-path kubernetes:NAME`.

`hasteward get policies`, `get repositories` and `get status` show these objects, even if no operator runs.
"""
#: what each annotation on a cluster means
READ = {
    "policy": "The name of the cluster's BackupPolicy. Without it, the operator ignores the cluster."
    " Removing it without setting `exclude` raises an alert.",
    "exclude": "If `true`, the operator ignores the cluster.",
    "suspend": "If `true`, no new runs are started for the cluster.",
    "mode": "Overrides `mode`.",
    "backup-schedule": "Overrides `backupSchedule`; `never` disables it.",
    "logs-schedule": "Overrides `logsSchedule`.",
    "triage-schedule": "Overrides `triageSchedule`.",
    "verify-schedule": "Overrides `verifySchedule`.",
    "native-verify-schedule": "Overrides `nativeVerifySchedule`.",
    "repositories": "Overrides `repositories`; a list separated by commas.",
    "retention-keep-last": "Overrides `retention.keepLast`.",
    "retention-keep-daily": "Overrides `retention.keepDaily`.",
    "retention-keep-weekly": "Overrides `retention.keepWeekly`.",
    "retention-keep-monthly": "Overrides `retention.keepMonthly`.",
    "retention-keep-yearly": "Overrides `retention.keepYearly`.",
    "retention-keep-after-loss": "Overrides `retention.keepAfterLoss`.",
    "retention-keep-logs": "Overrides `retention.keepLogs`.",
    "databases": "Back up only these databases, separated by commas.",
    "exclude-databases": "Leave out these databases.",
    "exclude-table-data": "Leave out the rows of the tables that match these patterns.",
    "heal-timeout": "Overrides `healTimeout`.",
    "delete-timeout": "Overrides `deleteTimeout`.",
    "restore-to": "The other namespaces that may restore the cluster's backups, separated by commas.",
    "may-shrink": "Patterns for databases and paths that may shrink without an alert, separated by commas.",
    "point-in-time": "`true` reports a cluster that gives no point-in-time recovery; `false` never does.",
    "accept-gaps": "The ids of the gaps that are accepted, separated by commas.",
}
WRITTEN = {
    "managed": "`true` if the operator manages the cluster, `false` after it was excluded.",
    "managed-since": "When the operator began to manage the cluster.",
    "last-backup": "The last backup that succeeded.",
    "last-backup-duration": "How long the last backup took.",
    "recent-backups": "JSON: the last five backups, each with `snapshot`, `time`, `size` and `repository`.",
    "backup-days": "Which of the last 30 days (UTC) have a backup: the latest such date, and one character"
    " per day up to that date (`p` for a backup, `-` for none).",
    "last-native-backup": "The last backup that the database's own operator made for the policy.",
    "last-verify": "When a restore test last succeeded.",
    "last-native-verify": "The last time that the database's own archive was recovered and read.",
    "native-verify-failure": "JSON: why `verify --method native` has failed. That command writes it, and"
    " removes it when it succeeds.",
    "last-log-replay": "When `verify` last replayed the saved logs. That command writes it.",
    "last-triage": "The last triage.",
    "last-triage-result": "`healthy`, `changing`, `unhealthy`, `split-brain` or `unknown`.",
    "last-triage-reason": "Why the cluster is not healthy.",
    "interrupted-repair": "The run ID of an interrupted repair, and why its fence must stay.",
    "refused-repair": "Why an automatic repair needs a person, and on further lines what to do.",
    "abandoned-scratch": "The scratch clusters that killed runs have left.",
    "last-triage-report": "JSON: the last triage report, if the cluster is unhealthy. At most 32 KiB.",
    "last-repair": "The last repair.",
    "promises": "JSON: for each backup, copy and verify, when it last succeeded, when it is due,"
    " and what blocks it. For each repository, the `gaps` of its last backup.",
    "next-backup": "When the next backup is due, computed at the last backup.",
}


def resources() -> Iterator[str]:
    """The kinds with their fields, and the annotations."""
    yield "# Custom resources"
    yield INTRODUCTION
    for one in DEFINITIONS:
        yield from kind(one)
    yield "## Annotations"
    yield ""
    yield "Set annotations on the object that declares the cluster, such as a Cluster, a MariaDB or a"
    yield f"StandaloneDatabase. All names begin with `{PREFIX}`."
    yield "`hasteward get policies` lists invalid values. The policy's value replaces an invalid value."
    yield "If the invalid value may have been meant to prevent repairs, automatic repairs stay off."
    yield ""
    yield from table(("annotation", "meaning"), [(code(name), READ[name]) for name in SETTINGS])
    yield "The operator writes the following annotations. Times are RFC 3339 in UTC."
    yield ""
    yield from table(("annotation", "meaning"), [(code(name), text) for name, text in WRITTEN.items()])


def kind(one: Definition) -> Iterator[str]:
    """One kind."""
    where = "Cluster-scoped" if one.scope == "Cluster" else "In the namespace of the database"
    yield f"## {one.kind}"
    yield ""
    yield f"{one.about} Short names: {', '.join(map(code, one.short))}. {where}."
    yield ""
    yield from table(("field of `spec`", "value", "default", "meaning"), rows(structural(one.spec)))
    if one.status:
        yield from table(("field of `status`", "value", "default", "meaning"), rows(structural(one.status)))


def rows(schema: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, str, str, str]]:
    """The fields of an object, and those of the objects in it."""
    required = schema.get("required", ())
    for name, field in schema["properties"].items():
        meaning = field.get("description", "") + (" Required." if name in required else "")
        if "properties" in field:
            yield code(prefix + name), "object", "", meaning
            yield from rows(field, f"{prefix}{name}.")
            continue
        choices = ", ".join(map(code, field.get("enum", ())))
        kinds = f"list of {field['items']['type']}s" if field["type"] == "array" else field["type"]
        if name == "conditions":
            kinds, meaning = "conditions", "Standard conditions of Kubernetes."
        default = field.get("default", "")
        shown = code(str(default).lower() if isinstance(default, bool) else default)
        yield code(prefix + name), choices or kinds, shown, meaning.strip()
