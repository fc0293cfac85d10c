"""A restore or undo that a DatabaseRestore asks for.

Kubernetes may start the pod of a Job twice, and a former leader may create a Job again. So the run itself
sees to it that the object is carried out once: before its first destructive act it writes its id into the
object's status, by compare-and-swap, and every other run refuses when it finds one. A run that was killed
before that has replaced nothing, and can be repeated.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.builtin.operator.policies.kinds import RESTORES, status_of
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.ports.kubernetes import ApiConflict, ApiNotFound

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.plan import Plan
    from hasteward.ports.context import EngineContext
    from hasteward.ports.kubernetes import Json
    from hasteward.ports.request import ClusterRequest

#: the code of the refusal if another run has taken the object
TAKEN = "object.taken"
#: the texts of these errors tell which backups others have in the repository
_REVEALING = frozenset({"snapshot.none", "snapshot.other", "snapshot.unknown"})


@contextlib.contextmanager
def owned_by(owner: str, run: Execution, request: ClusterRequest) -> Iterator[EngineContext]:
    """The context for a run of the object `owner`, given as ``NAME/UID``; the usual one for ""."""
    context = run.context(request)
    if not owner:
        yield context
        return
    target = _Object(context, request.cluster.namespace, *owner.split("/"))
    if not run.dry_run:
        target.read()

    def approve(plan: Plan) -> bool:
        # so the token of a deleted object does not confirm its successor
        return context.approve(replace(plan, about=(owner, *(plan.about or (plan.title,)))))

    try:
        yield replace(context, approve=approve, check_lease=target.take)
    except InvalidInput as error:
        if error.code not in _REVEALING:
            raise
        raise InvalidInput(
            "the repository holds no such backup of the source", code="snapshot.none"
        ) from None


class _Object:
    def __init__(self, context: EngineContext, namespace: str, name: str, uid: str) -> None:
        self._api, self._run = context.kubernetes, context.run.id
        self._namespace, self._name, self._uid = namespace, name, uid
        self._taken = False

    def read(self) -> Json:
        """The object. Raises Refused unless this run may carry it out."""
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
        """Write the run's id into the status, unless that was done. Raises Refused and the Api* errors."""
        while not self._taken:
            version = self.read()["metadata"]["resourceVersion"]
            change = {"metadata": {"resourceVersion": version}, "status": {"run": self._run}}
            with contextlib.suppress(ApiConflict):
                self._api.patch(status_of(RESTORES), self._namespace, self._name, change)
                self._taken = True
