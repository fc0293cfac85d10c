"""Writes deploy/crds from the models of the custom resources, and the chart's copies of the manifests.

usage: definitions.py [--check]     --check writes nothing and names the files that are not current (exit 1)
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml
from pydantic import BaseModel

from hasteward import __version__
from hasteward_operator.objects.models import (
    DatabaseBackupSpec,
    DatabaseBackupStatus,
    DatabaseRestoreSpec,
    DatabaseRestoreStatus,
)
from hasteward_operator.policies.kinds import (
    BACKUPS,
    GROUP,
    POLICIES,
    REPOSITORIES,
    RESTORES,
    VERSION,
)
from hasteward_operator.policies.models import (
    BackupPolicySpec,
    BackupPolicyStatus,
    BackupRepositorySpec,
    BackupRepositoryStatus,
)
from hasteward_standalone.collect.discovery.kubernetes import DATABASES
from hasteward_standalone.evidence import StandaloneDatabaseSpec

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
FOLDER, CHART = DEPLOY / "crds", DEPLOY / "chart"
#: Helm reads no file outside of the chart, and Flux drops symbolic links
COPIED = ("monitoring/*", "operator/*/*", "operator/drills.yaml", "rbac/*.yaml", "repository/*", "verify/*")
Schema = dict[str, Any]

READY = '.status.conditions[?(@.type=="Ready")].status'
AGE = ("Age", "date", ".metadata.creationTimestamp", 0)
PROGRESS = (
    ("Cluster", "string", ".spec.cluster", 0),
    ("Phase", "string", ".status.phase", 0),
    ("Snapshot", "string", ".status.snapshot", 0),
)
DETAILS = (
    ("Repository", "string", ".status.repository", 1),
    ("Message", "string", ".status.message", 1),
    AGE,
)


@dataclass(frozen=True)
class Definition:
    """The parts of a CustomResourceDefinition besides its schema.

    Each of `columns` has a name, type, path and priority; priority 1 is shown only by ``-o wide``.
    """

    about: str
    kind: str
    plural: str
    short: tuple[str, ...]
    scope: str
    columns: tuple[tuple[str, str, str, int], ...]
    spec: type[BaseModel]
    status: type[BaseModel] | None = None

    @property
    def file(self) -> Path:
        """The path of its manifest."""
        return FOLDER / f"{self.kind.lower()}.yaml"

    def body(self) -> Schema:
        """The CustomResourceDefinition object."""
        properties: Schema = {"spec": structural(self.spec)}
        if self.status:
            properties["status"] = structural(self.status)
        version: Schema = {
            "name": VERSION,
            "served": True,
            "storage": True,
            "additionalPrinterColumns": [
                {"name": name, "type": kind, "jsonPath": path} | ({"priority": level} if level else {})
                for name, kind, path, level in self.columns
            ],
            "schema": {
                "openAPIV3Schema": {
                    "description": self.about,
                    "type": "object",
                    "required": ["spec"],
                    "properties": properties,
                }
            },
        }
        if self.status:
            version["subresources"] = {"status": {}}
        return {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            # by this label, the chart knows whether the definition has to be upgraded first
            "metadata": {
                "name": f"{self.plural}.{GROUP}",
                "labels": {"app.kubernetes.io/version": __version__},
            },
            "spec": {
                "group": GROUP,
                "scope": self.scope,
                "names": {
                    "kind": self.kind,
                    "listKind": f"{self.kind}List",
                    "plural": self.plural,
                    "singular": self.kind.lower(),
                    "shortNames": list(self.short),
                },
                "versions": [version],
            },
        }


DEFINITIONS = (
    Definition(
        "Schedules, repositories and retention for the clusters that refer to it.",
        "BackupPolicy",
        POLICIES.plural,
        ("bp", "bpol"),
        "Cluster",
        (
            ("Backup", "string", ".spec.backupSchedule", 0),
            ("Triage", "string", ".spec.triageSchedule", 0),
            ("Mode", "string", ".spec.mode", 0),
            ("Method", "string", ".spec.method", 1),
            ("Repositories", "string", ".spec.repositories", 1),
            ("Suspended", "boolean", ".spec.suspend", 0),
            ("Clusters", "integer", ".status.clusters", 0),
            ("Ready", "string", READY, 0),
            ("Kept", "string", READY.replace("Ready", "Kept"), 0),
            ("Attention", "string", '.status.conditions[?(@.type=="NeedsAttention")].reason', 1),
            AGE,
        ),
        BackupPolicySpec,
        BackupPolicyStatus,
    ),
    Definition(
        "A restic repository and its credentials.",
        "BackupRepository",
        REPOSITORIES.plural,
        ("br", "brepo"),
        "Cluster",
        (
            ("Repository", "string", ".spec.restic.repository", 0),
            ("Ready", "boolean", ".status.ready", 0),
            ("Snapshots", "integer", ".status.snapshotCount", 0),
            ("Checked", "date", ".status.lastCheck", 0),
            ("Error", "string", ".status.lastError", 1),
            AGE,
        ),
        BackupRepositorySpec,
        BackupRepositoryStatus,
    ),
    Definition(
        "One backup of a cluster, made now.",
        "DatabaseBackup",
        BACKUPS.plural,
        ("dbb",),
        "Namespaced",
        (*PROGRESS, ("Size", "integer", ".status.size", 0), *DETAILS),
        DatabaseBackupSpec,
        DatabaseBackupStatus,
    ),
    Definition(
        "One restore into a cluster, or the undo of one. It runs at most once.",
        "DatabaseRestore",
        RESTORES.plural,
        ("dbr",),
        "Namespaced",
        (*PROGRESS, ("Token", "string", ".status.token", 0), ("Run", "string", ".status.run", 1), *DETAILS),
        DatabaseRestoreSpec,
        DatabaseRestoreStatus,
    ),
    Definition(
        "A database without an operator of its own. Set the annotations for a BackupPolicy on this object.",
        "StandaloneDatabase",
        DATABASES.plural,
        ("sdb",),
        "Namespaced",
        (("Type", "string", ".spec.dbType", 0), ("Target", "string", ".spec.target", 0), AGE),
        StandaloneDatabaseSpec,
    ),
)


def structural(model: type[BaseModel]) -> Schema:
    """A model's structural schema: references inlined, and optional fields without a null alternative."""
    whole = model.model_json_schema(by_alias=True)
    return _plain(whole, whole.get("$defs", {}))


#: what pydantic adds and the API server does not take
_DROPPED = frozenset({"$defs", "title", "additionalProperties"})


def _plain(schema: Schema, shared: Schema) -> Schema:
    if "$ref" in schema:
        named = shared[schema["$ref"].rpartition("/")[2]]
        schema = named | {key: value for key, value in schema.items() if key != "$ref"}
    if "anyOf" in schema:
        (only,) = (one for one in schema["anyOf"] if one != {"type": "null"})
        return _plain(only | {key: value for key, value in schema.items() if key != "anyOf"}, shared)
    found = {key: value for key, value in schema.items() if key not in _DROPPED}
    if "description" in found:
        found["description"] = " ".join(found["description"].split())
    if found.get("default") in (None, "", [], ()):
        found.pop("default", None)
    if "properties" in found:
        found["properties"] = {name: _plain(one, shared) for name, one in found["properties"].items()}
    if "items" in found:
        found["items"] = _plain(found["items"], shared)
    first = [key for key in ("description", "type", "format", "default", "enum", "required") if key in found]
    return {key: found[key] for key in (*first, *(key for key in found if key not in first))}


class _Dumper(yaml.SafeDumper):
    """Indents lists below their key."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        del indentless
        super().increase_indent(flow, indentless=False)

    def ignore_aliases(self, data: Any) -> bool:
        return True


def files() -> Iterator[tuple[Path, str]]:
    """Every file with its text."""
    for one in DEFINITIONS:
        text = yaml.dump(one.body(), Dumper=_Dumper, sort_keys=False, width=110, allow_unicode=True)
        for path in (one.file, CHART / "crds" / one.file.name):
            yield path, f"# Made by tools/crds from the models; do not edit.\n{text}"
    for pattern in COPIED:
        for source in DEPLOY.glob(pattern):
            if source.name != "kustomization.yaml":
                yield CHART / "manifests" / source.relative_to(DEPLOY), source.read_text("utf-8")


def main() -> int:
    """Write the files, or with ``--check`` compare them."""
    wanted = dict(files())
    paths = {*wanted, *CHART.glob("crds/*"), *CHART.glob("manifests/**/*.*")}
    stale = [path for path in paths if not path.exists() or path.read_text("utf-8") != wanted.get(path)]
    for path in sorted(stale):
        name = path.relative_to(DEPLOY.parent)
        if sys.argv[1:] == ["--check"]:
            print(f"{name} is not current; run tools/crds")
        elif path in wanted:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(wanted[path], encoding="utf-8")
            print(f"wrote {name}")
        else:
            path.unlink()
            print(f"removed {name}")
    return 1 if stale and sys.argv[1:] == ["--check"] else 0


if __name__ == "__main__":
    sys.exit(main())
