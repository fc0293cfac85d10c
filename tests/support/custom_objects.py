"""Our custom resources, valid and invalid, with the error messages of Kubernetes 1.34."""

from __future__ import annotations

from typing import Any

API = "clinic.hasteward.prplanit.com/v1alpha1"
RESTIC = {"repository": "/backups", "passwordSecretRef": {"name": "restic", "namespace": "vault"}}
FIVE_FIELDS = "a schedule has five fields"


def custom_object(kind: str, spec: dict[str, Any], name: str = "one") -> dict[str, Any]:
    """Build an object; namespaced kinds go into `default`."""
    metadata = {"name": name}
    if kind == "StandaloneDatabase":
        metadata["namespace"] = "default"
    return {"apiVersion": API, "kind": kind, "metadata": metadata, "spec": spec}


GOOD = [
    custom_object("BackupPolicy", {}, "bare"),
    custom_object(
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
    custom_object(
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
    custom_object(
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
    custom_object(
        "StandaloneDatabase", {"dbType": "files", "paths": ["/srv"], "secretRef": {"name": "login"}}, "shop"
    ),
]
BAD = [
    (custom_object("BackupPolicy", {"backupSchedule": "0 2 * *"}), FIVE_FIELDS),
    (custom_object("BackupPolicy", {"verifySchedule": "0 0 2 * * *"}), FIVE_FIELDS),
    (custom_object("BackupPolicy", {"checkSchedule": "@reboot"}), FIVE_FIELDS),
    (
        custom_object("BackupPolicy", {"repositories": [""]}),
        "spec.repositories[0] in body should be at least 1 chars",
    ),
    (custom_object("BackupPolicy", {"copyTo": ["No Name"]}), "spec.copyTo[0] in body should match"),
    (
        custom_object("BackupPolicy", {"repositories": ["a"], "copyTo": ["a"]}),
        "copyTo contains a repository that is also",
    ),
    (
        custom_object(
            "BackupPolicy",
            {"retention": dict.fromkeys(("keepLast", "keepDaily", "keepWeekly", "keepMonthly"), 0)},
        ),
        "the retention keeps nothing",
    ),
    (
        custom_object("BackupPolicy", {"retention": {"keepWithin": "5x"}}),
        "spec.retention.keepWithin in body should match",
    ),
    (custom_object("BackupPolicy", {"mode": "heal"}), 'supported values: "triage", "repair", "disabled"'),
    (custom_object("BackupPolicy", {"healTimeout": 0}), "should be greater than or equal to 1"),
    (custom_object("BackupPolicy", {"timeZone": "Mars; rm"}), "spec.timeZone in body should match"),
    (
        custom_object("BackupRepository", {"restic": {"repository": "/backups"}}),
        "spec.restic.passwordSecretRef",
    ),
    (
        custom_object(
            "BackupRepository", {"restic": {**RESTIC, "repository": "s3:https://h/b", "volumeClaim": "c"}}
        ),
        "volumeClaim requires a repository that is a path",
    ),
    (
        custom_object(
            "BackupRepository",
            {"restic": {**RESTIC, "passwordSecretRef": {"name": "../../x", "namespace": "vault"}}},
        ),
        "spec.restic.passwordSecretRef.name in body should match",
    ),
    (custom_object("StandaloneDatabase", {"dbType": "oracle"}), "spec.dbType: Unsupported value"),
]
