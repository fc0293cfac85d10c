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
from hasteward.kit import lease
from hasteward.ports.kubernetes import CONFIG_MAPS, ApiConflict, ApiForbidden, ApiNotFound, Resource

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest

#: not imported from the operator, which is optional
DECLARED = "kubernetes:"
REPOSITORIES = Resource("clinic.hasteward.prplanit.com", "v1alpha1", "backuprepositories")
#: the annotation of a BackupRepository that accepts a repository with another id than the one in its status
ACCEPTED_ID = "clinic.hasteward.prplanit.com/accept-id"


class CreationRecord:
    """What Kubernetes remembers of the repository ``kubernetes:NAME``. Raises the Api* errors."""

    def __init__(self, run: Execution, request: RepositoryRequest) -> None:
        self._run, self._access, self._api = run, request.access, run.kubernetes(request.access)
        name = request.name.removeprefix(DECLARED)
        self._declared = self._api.get(REPOSITORIES, "", name)
        restic = self._declared["spec"]["restic"]
        self._namespace, self._name = restic["passwordSecretRef"]["namespace"], f"hasteward-repository-{name}"
        self._key = hashlib.sha256(restic["repository"].encode()).hexdigest()

    def has_existed(self) -> bool:
        """Whether a repository was at this location."""
        try:
            return self._key in (self._api.get(CONFIG_MAPS, self._namespace, self._name).get("data") or {})
        except (ApiNotFound, ApiForbidden):
            # it or the account's role is older than such records, or the namespace went with the volume
            return "snapshotCount" in (self._declared.get("status") or {})

    def write(self) -> None:
        """Record that it exists. Who may only open the repository gets a warning."""
        try:
            self._add()
        except ApiConflict:  # with the other Job of an installation
            self._add()
        except ApiForbidden as error:
            self._run.warn("repository.unrecorded", f"the repository is not recorded: {error.message}")

    def _add(self) -> None:
        entry = {self._key: "created"}
        try:
            record = self._api.get(CONFIG_MAPS, self._namespace, self._name)
        except ApiNotFound:
            record = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": self._name}}
            self._api.create(CONFIG_MAPS, self._namespace, record | {"data": entry})
            return
        if self._key not in (data := record.get("data") or {}):
            self._api.replace(CONFIG_MAPS, self._namespace, self._name, record | {"data": data | entry})

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Wait for our turn. Two restics that create a repository at once leave keys that do not fit it."""
        context = self._run.reading(self._access, {})
        subject = ClusterRef("init", self._namespace, self._key[:12])
        deadline = context.clock.monotonic() + 2 * lease.DURATION_SECONDS
        with ExitStack() as stack:
            while True:
                try:
                    stack.enter_context(lease.held(context, subject))
                    break
                except ApiForbidden:  # `init` needs only the Secret; the chart's account may take Leases
                    break
                except Refused:
                    if context.clock.monotonic() > deadline:
                        raise
                    context.clock.sleep(1)
            yield
