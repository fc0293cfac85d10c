"""What a run with a scratch server may change: it may create objects, but must not leave them."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward.ports.kubernetes import LEASES, NETWORK_POLICIES, PODS
from hasteward_testing.conformance.base import Attempt
from hasteward_testing.faults import Killed
from hasteward_testing.world import World

Key = tuple[str, str, str]
State = dict[Key, str]
#: the Lease stays after every run, and so does the policy that isolates scratch pods
_PERMANENT_KINDS = frozenset({LEASES.title, NETWORK_POLICIES.title})


def state_of(world: World, only: State | None = None) -> State:
    """Return the API objects and the database's content as text, to compare before and after a run.

    With `only`, an earlier state, objects that were created since are left out.
    """
    objects = {
        key: repr(body)
        for key, body in world.kubernetes.objects.items()
        if key[0] not in _PERMANENT_KINDS and (only is None or key in only)
    }
    return objects | {("content", "", ""): repr(world.content())}


def created(world: World, before: State) -> list[Key]:
    """Return the keys of the objects created since `before`, except for the kinds that may stay."""
    return sorted(
        key for key in world.kubernetes.objects if key not in before and key[0] not in _PERMANENT_KINDS
    )


def changes(each: Attempt, before: State) -> Iterator[str]:
    """Yield a complaint for each side effect that the attempt `each` should not have had.

    It must change nothing that existed before. Only a killed run may leave objects behind, and its pods must
    have a deadline, so that they end by themselves.
    """
    world = each.world
    if state_of(world, only=before) != before:
        yield "it has touched what is not its own"
    for key in created(world, before):
        kind, _, name = key
        body = world.kubernetes.objects[key]
        if not isinstance(each.error, Killed):
            yield f"{kind} {name} was left"
        elif kind == PODS.title and not body["spec"].get("activeDeadlineSeconds"):
            yield f"pod {name} of a dead run has no deadline"
