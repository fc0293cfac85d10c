"""Change an object by compare-and-swap, so that the changes of others are kept."""

from __future__ import annotations

from collections.abc import Callable

from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import ApiConflict, Json, Resource

_ATTEMPTS = 20
_PAUSE_SECONDS = 0.5


def compare_and_swap(
    context: EngineContext,
    resource: Resource,
    namespace: str,
    name: str,
    *,
    read: Callable[[], Json | None],
    change: Callable[[Json], Json | None],
    wait: Wait,
) -> bool:
    """Patch an object unless it has changed since it was read, and otherwise try again.

    `read` fetches the object, or returns None if it does not exist. `change` returns a merge patch for it, or
    None if there is nothing to do. Both are called for every attempt, and `wait` sleeps between attempts.
    `resource` may be a subresource, such as the status. The run's Lease is checked before each write.

    Return whether the object was patched. Raises `ApiConflict` if others were faster 20 times.
    """
    conflicts = 0
    while True:
        body = read()
        if body is None:
            return False
        patch = change(body)
        if patch is None:
            return False
        version = body["metadata"].get("resourceVersion")
        metadata = {**(patch.get("metadata") or {}), "resourceVersion": version}
        context.check_lease()
        try:
            context.kubernetes.patch(resource, namespace, name, {**patch, "metadata": metadata})
        except ApiConflict:
            conflicts += 1
            if conflicts == _ATTEMPTS:
                raise
            wait.sleep(_PAUSE_SECONDS)
        else:
            return True
