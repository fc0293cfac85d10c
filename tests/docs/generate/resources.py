"""resources.md, from the models of the custom resources and the annotations that are read."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from definitions import DEFINITIONS, Definition, structural
from pieces import code, table

from hasteward.builtin.operator.policies.rules import PREFIX, SETTINGS

INTRODUCTION = """\
`kubectl apply --server-side -k deploy/crds` installs them. `kubectl explain backuppolicy.spec` shows the
fields, and `kubectl get bp` lists the policies.

Every option for a repository accepts a BackupRepository: `--backups-path kubernetes:NAME`,
`--to kubernetes:NAME`. hasteward then reads the object, the Secret with its password and the Secret with its
credentials, but no other Secret. Flags for a password or credentials file override the object. To create the
repository itself, run `hasteward init --backups-path kubernetes:NAME`.

`hasteward get policies`, `get repositories` and `get status` show them, with and without an operator.
"""
#: what each annotation on a cluster means
READ = {
    "policy": "The name of the cluster's BackupPolicy. Without it, the operator ignores the cluster;"
    " if it vanishes without `exclude`, that is an alarm.",
    "exclude": "If `true`, the operator ignores the cluster.",
    "suspend": "If `true`, no new runs are started for the cluster.",
    "mode": "Overrides `mode`.",
    "backup-schedule": "Overrides `backupSchedule`; `never` disables it.",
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
    "databases": "Back up only these databases, separated by commas.",
    "exclude-databases": "Leave out these databases.",
    "exclude-table-data": "Leave out the rows of the tables that match these patterns.",
    "heal-timeout": "Overrides `healTimeout`.",
    "delete-timeout": "Overrides `deleteTimeout`.",
    "restore-to": "The other namespaces that may restore the cluster's backups, separated by commas.",
    "may-shrink": "Patterns for databases and paths that may shrink without an alert, separated by commas.",
    "accept-gaps": "The ids of the gaps that are accepted, separated by commas.",
}
WRITTEN = {
    "managed": "`true` if the operator manages the cluster, `false` after it was excluded.",
    "managed-since": "Since when it does.",
    "last-backup": "The last backup that succeeded.",
    "last-backup-duration": "How long it took.",
    "recent-backups": "JSON: the last five backups, each with `snapshot`, `time`, `size` and `repository`.",
    "backup-days": "On which of the last 30 days (UTC) it was backed up: the last such day, and a letter for"
    " each day up to it, `p` or `-`.",
    "last-native-backup": "The last backup that the database's own operator made for the policy.",
    "last-verify": "The last time that a backup was restored into a scratch server and did not differ.",
    "last-native-verify": "The last time that the database's own archive was recovered and read.",
    "native-verify-failure": "JSON: why `verify --method native` has failed. That command writes it, and"
    " removes it when it succeeds.",
    "last-triage": "The last triage.",
    "last-triage-result": "`healthy`, `unhealthy`, `split-brain` or `unknown`.",
    "last-triage-reason": "Why it is not healthy.",
    "interrupted-repair": "The run of a repair that nobody works on any more, and why its fence must stay.",
    "abandoned-scratch": "The scratch clusters that dead runs have left.",
    "last-triage-report": "JSON: the answer of that triage, if it is not healthy and fits in 32 KiB.",
    "last-repair": "The last repair.",
    "promises": "JSON: for each backup, copy and verify, when it last succeeded, when it is due,"
    " and what hinders it; for each repository, the `gaps` of its last backup.",
    "next-backup": "When the next backup is due, as of the last one.",
}


def resources() -> Iterator[str]:
    """The kinds with their fields, and the annotations."""
    yield "# Custom resources"
    yield INTRODUCTION
    for one in DEFINITIONS:
        yield from kind(one)
    yield "## Annotations"
    yield ""
    yield "Set them on the object that declares the cluster: that of the database's operator, or a"
    yield f"StandaloneDatabase. All begin with `{PREFIX}`."
    yield "`hasteward get policies` lists invalid values. Until you correct one, the policy's value applies,"
    yield "and nothing is repaired automatically if the value may have been meant to prevent that."
    yield ""
    yield from table(("annotation", "meaning"), [(code(name), READ[name]) for name in SETTINGS])
    yield "The operator writes these. Times are RFC 3339 in UTC."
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
