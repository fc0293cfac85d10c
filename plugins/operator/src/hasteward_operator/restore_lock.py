"""Let a DatabaseRestore run only once.

Kubernetes may start the pod of a Job twice, and a former leader may create a Job again. So the run itself
sees to it that the object is carried out once: before its first destructive act it writes its id into the
object's status, by compare-and-swap, and every other run refuses when it finds one. A run that was killed
before that has replaced nothing, and can be repeated.
"""

from __future__ import annotations

import contextlib

from hasteward.domain.errors import Refused
from hasteward.ports.kubernetes import ApiConflict, ApiNotFound, Json, Kubernetes
from hasteward_operator.policies.kinds import RESTORES, status_of

#: the code of the refusal if another run has taken the object
TAKEN = "object.taken"


class RestoreObject:
    """The DatabaseRestore `owner`, given as ``NAME/UID``, as the run with the id `run` sees it."""

    def __init__(self, api: Kubernetes, run: str, namespace: str, owner: str) -> None:
        """Refer to the DatabaseRestore `owner` (``NAME/UID``). `run` is the id of the current run."""
        self._api = api
        self._run = run
        self._namespace = namespace
        self._name, self._uid = owner.split("/")
        self._taken = False

    def read(self) -> Json:
        """Return the DatabaseRestore.

        Raise Refused if another run has taken it, or it is gone or finished.
        """
        body: Json = {"metadata": {}}
        with contextlib.suppress(ApiNotFound):
            body = self._api.get(RESTORES, self._namespace, self._name)
        status = body.get("status") or {}
        if status.get("run", self._run) != self._run:
            raise Refused(
                f"run {status['run']} has taken DatabaseRestore {self._name}, which runs only once",
                hint="create a new DatabaseRestore",
                code=TAKEN,
            )
        if body["metadata"].get("uid") != self._uid or status.get("phase") in {"Succeeded", "Failed"}:
            raise Refused(
                f"DatabaseRestore {self._name} was deleted or has ended; no live data was replaced",
                hint="create a new DatabaseRestore",
                code="object.ended",
            )
        return body

    def take(self) -> None:
        """Take the DatabaseRestore by writing the run's id into its status, so that no other run repeats it.

        The write is a compare-and-swap, which is retried after a conflict. Raises Refused and the Api*
        errors.
        """
        while not self._taken:
            version = self.read()["metadata"]["resourceVersion"]
            change = {"metadata": {"resourceVersion": version}, "status": {"run": self._run}}
            with contextlib.suppress(ApiConflict):
                self._api.patch(status_of(RESTORES), self._namespace, self._name, change)
                self._taken = True
