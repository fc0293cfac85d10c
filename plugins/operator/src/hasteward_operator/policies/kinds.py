"""The custom resources, and the form ``kubernetes:NAME`` for a BackupRepository."""

from __future__ import annotations

from hasteward.ports.kubernetes import Resource

GROUP = "clinic.hasteward.prplanit.com"
VERSION = "v1alpha1"
POLICIES = Resource(GROUP, VERSION, "backuppolicies")
REPOSITORIES = Resource(GROUP, VERSION, "backuprepositories")
BACKUPS = Resource(GROUP, VERSION, "databasebackups")
RESTORES = Resource(GROUP, VERSION, "databaserestores")
#: the kinds that ask for a single run
OBJECTS = {BACKUPS: "DatabaseBackup", RESTORES: "DatabaseRestore"}

_PREFIX = "kubernetes:"


def status_of(resource: Resource) -> Resource:
    """Return the subresource through which the status of `resource` is written."""
    return Resource(resource.group, resource.version, f"{resource.plural}/status")


def location_of(name: str) -> str:
    """Return the value of ``--backups-path`` for the BackupRepository `name`."""
    return f"{_PREFIX}{name}"


def name_in(location: str) -> str | None:
    """Return the name in ``kubernetes:NAME``, or None if `location` is a path or a URL."""
    return location.removeprefix(_PREFIX) if location.startswith(_PREFIX) else None
