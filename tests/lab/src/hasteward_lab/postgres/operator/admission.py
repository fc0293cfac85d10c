"""The operator's admission webhooks. They fail closed: while it is down, its objects cannot be written."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import BACKUPS, CLUSTERS, SCHEDULED_BACKUPS

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.parts import Webhook
    from hasteward_lab.postgres.operator.view import Object


class Admission:
    """Sees every create and update, also of an annotation, but not of the status. It validates nothing."""

    def __init__(self) -> None:
        self.up = True

    def webhooks(self) -> dict[Resource, Webhook]:
        """One for each kind."""
        kinds = (CLUSTERS, BACKUPS, SCHEDULED_BACKUPS)
        return {resource: partial(self._admit, resource.kind.lower()) for resource in kinds}

    def _admit(self, kind: str, _new: Object, _old: Object | None) -> None:
        if not self.up:
            raise ApiError(
                500,
                f'Internal error occurred: failed calling webhook "m{kind}.cnpg.io": failed to call webhook:'
                f' Post "https://cnpg-webhook-service.cnpg-system.svc:443/mutate-postgresql-cnpg-io-v1-{kind}'
                '?timeout=10s": no endpoints available for service "cnpg-webhook-service"',
            )
