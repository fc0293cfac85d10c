"""Create the repository of a BackupRepository only once, however often a deployment runs its Job.

A machine remembers its repositories in a file, but each pod starts without one. So a ConfigMap beside the
password has a key for each location that has had a repository. It belongs to no release, so nothing prunes
it. The chart reads it too.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.kubernetes import CONFIG_MAPS, ApiConflict, ApiForbidden, ApiNotFound, Resource
from hasteward_kubernetes import lease

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest

#: The prefix that names a BackupRepository. It is not imported from the operator, which is optional.
KUBERNETES_PREFIX = "kubernetes:"
REPOSITORIES = Resource("clinic.hasteward.prplanit.com", "v1alpha1", "backuprepositories")
#: the annotation of a BackupRepository that accepts a repository with another id than the one in its status
ACCEPTED_ID = "clinic.hasteward.prplanit.com/accept-id"


class CreationRecord:
    """The ConfigMap entry that records that the repository ``kubernetes:NAME`` was created.

    The methods raise the Api* errors.
    """

    def __init__(self, run: Execution, request: RepositoryRequest) -> None:
        """Read the BackupRepository, to find its record: a ConfigMap key in the password's namespace."""
        self._run = run
        self._access = request.access
        self._api = run.kubernetes(request.access)
        name = request.name.removeprefix(KUBERNETES_PREFIX)
        self._backup_repository = self._api.get(REPOSITORIES, "", name)
        restic = self._backup_repository["spec"]["restic"]
        self._namespace = restic["passwordSecretRef"]["namespace"]
        self._name = f"hasteward-repository-{name}"
        self._location_key = hashlib.sha256(restic["repository"].encode()).hexdigest()

    def has_existed(self) -> bool:
        """Return whether a repository has ever existed at this location."""
        try:
            record = self._api.get(CONFIG_MAPS, self._namespace, self._name)
        except ApiNotFound, ApiForbidden:
            # The repository or the account's role predates these records, or the namespace was deleted
            # with the volume. The BackupRepository's status shows whether it was ever opened.
            return "snapshotCount" in (self._backup_repository.get("status") or {})
        return self._location_key in (record.get("data") or {})

    def write(self) -> None:
        """Record that the repository exists. Without the privilege to write the ConfigMap, only warn."""
        try:
            self._add()
        except ApiConflict:  # the installation's other Job wrote at the same time
            self._add()
        except ApiForbidden as error:
            self._run.warn("repository.unrecorded", f"the repository is not recorded: {error.message}")

    def _add(self) -> None:
        """Add this location's key to the ConfigMap, and create the ConfigMap if it is missing."""
        entry = {self._location_key: "created"}
        try:
            record = self._api.get(CONFIG_MAPS, self._namespace, self._name)
        except ApiNotFound:
            record = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": self._name}}
            self._api.create(CONFIG_MAPS, self._namespace, record | {"data": entry})
            return
        data = record.get("data") or {}
        if self._location_key not in data:
            self._api.replace(CONFIG_MAPS, self._namespace, self._name, record | {"data": data | entry})

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Hold a Lease for this location during the block, waiting for it if necessary.

        Two restic processes that create a repository at once leave keys that do not fit it. An account that
        may not take Leases goes on without the lock.
        """
        context = self._run.reading(self._access, {})
        # Leases are named after clusters, so a made-up cluster stands for this location
        subject = ClusterRef("init", self._namespace, self._location_key[:12])
        wait = Wait(context, "init", "another run that creates this repository", 2 * lease.DURATION_SECONDS)
        with ExitStack() as stack:
            while True:
                try:
                    stack.enter_context(lease.hold_lease(context, subject))
                    break
                except ApiForbidden:  # `init` needs only the Secret; the chart's account may take Leases
                    break
                except Refused:  # another run holds the Lease
                    if wait.is_over:
                        raise
                    wait.sleep(1)
            yield
