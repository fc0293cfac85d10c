"""Reconciles the objects that a Cluster owns besides its instances."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from hasteward_lab.api.resources import ACCOUNTS, BUDGETS, QUORUMS, ROLE_BINDINGS, ROLES, SERVICES, Resource
from hasteward_lab.postgres import owned_objects
from hasteward_lab.postgres.objects import Maker
from hasteward_lab.postgres.operator.view import Object, View, name_of

if TYPE_CHECKING:
    from hasteward_lab.postgres.operator.desk import Desk

# The operator records Events for these kinds.
_WITH_EVENTS = {ACCOUNTS, ROLES, BUDGETS}


class OwnedObjects:
    """Reconciles a Cluster's Services, RBAC objects, budgets and FailoverQuorum at the start of every
    pass.
    """

    def __init__(self, desk: Desk, maker: Callable[[Object], Maker]) -> None:
        self._desk = desk
        self._maker = maker

    def keep(self, view: View) -> None:
        """Create missing objects, update the budgets, and delete an obsolete budget or FailoverQuorum."""
        maker = self._maker(view.cluster)
        wanted: list[tuple[Resource, Object]] = [(SERVICES, item) for item in owned_objects.services(maker)]
        wanted += [
            (ACCOUNTS, owned_objects.account(maker)),
            (ROLES, owned_objects.role(maker)),
            (ROLE_BINDINGS, owned_objects.binding(maker)),
        ]
        wanted += [(BUDGETS, item) for item in owned_objects.budgets(maker)]
        wanted += [(QUORUMS, item) for item in owned_objects.quorum(maker)]
        for resource, item in wanted:
            self._create_or_update(view, resource, item)
        names = {(resource, name_of(item)) for resource, item in wanted}
        optional = ((BUDGETS, view.name), (BUDGETS, f"{view.name}-primary"), (QUORUMS, view.name))
        for resource, name in optional:
            if (resource, name) not in names and self._desk.store.find(resource, view.namespace, name):
                self._desk.delete(resource, name)
                self._record_event(view, "Deleting", resource, name)

    def _create_or_update(self, view: View, resource: Resource, item: Object) -> None:
        existing = self._desk.store.find(resource, view.namespace, name_of(item))
        if existing is None:
            self._desk.create(resource, item)
            self._record_event(view, "Creating", resource, name_of(item))
        elif resource == BUDGETS and existing["spec"] != item["spec"]:
            self._desk.change(resource, existing, lambda budget: budget.update(spec=item["spec"]))
            self._record_event(view, "Updating", resource, name_of(item))

    def _record_event(self, view: View, action: str, resource: Resource, name: str) -> None:
        if resource in _WITH_EVENTS:
            self._desk.event(view.cluster, f"{action}{resource.kind}", f"{action} {resource.kind} {name}")
