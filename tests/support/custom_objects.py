"""Our custom resources, valid and invalid, with the error messages of Kubernetes 1.34."""

from __future__ import annotations

from typing import Any

API = "clinic.hasteward.prplanit.com/v1alpha1"
RESTIC = {"repository": "/backups", "passwordSecretRef": {"name": "restic", "namespace": "vault"}}
FIVE_FIELDS = "a schedule has five fields"


def made(kind: str, spec: dict[str, Any], name: str = "one") -> dict[str, Any]:
    """Build an object; namespaced kinds go into `default`."""
    metadata = {"name": name}
    if kind == "StandaloneDatabase":
        metadata["namespace"] = "default"
    return {"apiVersion": API, "kind": kind, "metadata": metadata, "spec": spec}


GOOD = [
    made("BackupPolicy", {}, "bare"),
    made(
        "BackupPolicy",
        {
            "backupSchedule": "0 2 * * *",
            "triageSchedule": "*/15 * * * *",
            "mode": "repair",
            "repositories": ["local-backups"],
            "retention": {"keepLast": 7, "keepDaily": 30, "keepWeekly": 12, "keepMonthly": 24},
        },
        "default",
    ),
    made(
        "BackupPolicy",
        {
            "backupSchedule": "H H * * *",
            "checkSchedule": "@weekly",
            "pruneSchedule": "",
            "verifySchedule": "never",
            "repositories": ["near"],
            "copyTo": ["far"],
            "retention": {"keepLast": 0, "keepDaily": 0, "keepWithin": "1y6m"},
            "method": "both",
            "timeZone": "America/Argentina/Buenos_Aires",
            "suspend": True,
        },
        "every-field",
    ),
    made(
        "BackupRepository",
        {
            "restic": {
                **RESTIC,
                "envSecretRef": {"name": "s3-credentials", "namespace": "vault"},
                "volumeClaim": "backups",
            }
        },
        "local-backups",
    ),
    made(
        "StandaloneDatabase", {"dbType": "files", "paths": ["/srv"], "secretRef": {"name": "login"}}, "shop"
    ),
]
BAD = [
    (made("BackupPolicy", {"backupSchedule": "0 2 * *"}), FIVE_FIELDS),
    (made("BackupPolicy", {"verifySchedule": "0 0 2 * * *"}), FIVE_FIELDS),
    (made("BackupPolicy", {"checkSchedule": "@reboot"}), FIVE_FIELDS),
    (made("BackupPolicy", {"repositories": [""]}), "spec.repositories[0] in body should be at least 1 chars"),
    (made("BackupPolicy", {"copyTo": ["No Name"]}), "spec.copyTo[0] in body should match"),
    (
        made("BackupPolicy", {"repositories": ["a"], "copyTo": ["a"]}),
        "copyTo contains a repository that is also",
    ),
    (
        made(
            "BackupPolicy",
            {"retention": dict.fromkeys(("keepLast", "keepDaily", "keepWeekly", "keepMonthly"), 0)},
        ),
        "the retention keeps nothing",
    ),
    (
        made("BackupPolicy", {"retention": {"keepWithin": "5x"}}),
        "spec.retention.keepWithin in body should match",
    ),
    (made("BackupPolicy", {"mode": "heal"}), 'supported values: "triage", "repair", "disabled"'),
    (made("BackupPolicy", {"healTimeout": 0}), "should be greater than or equal to 1"),
    (made("BackupPolicy", {"timeZone": "Mars; rm"}), "spec.timeZone in body should match"),
    (made("BackupRepository", {"restic": {"repository": "/backups"}}), "spec.restic.passwordSecretRef"),
    (
        made("BackupRepository", {"restic": {**RESTIC, "repository": "s3:https://h/b", "volumeClaim": "c"}}),
        "volumeClaim requires a repository that is a path",
    ),
    (
        made(
            "BackupRepository",
            {"restic": {**RESTIC, "passwordSecretRef": {"name": "../../x", "namespace": "vault"}}},
        ),
        "spec.restic.passwordSecretRef.name in body should match",
    ),
    (made("StandaloneDatabase", {"dbType": "oracle"}), "spec.dbType: Unsupported value"),
]
