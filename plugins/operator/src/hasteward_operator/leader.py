"""Leader election with a Lease.

The clocks of different machines are never compared. A replica takes over the Lease only after it has seen no
change of it for `DURATION_SECONDS`. The leader stops leading earlier, `DEADLINE_SECONDS` after it sent its
last successful renewal, even if the API server does not respond.
"""

from __future__ import annotations

import contextlib
import platform
import secrets
from collections.abc import Callable
from typing import Any

from hasteward.domain.errors import HastewardError
from hasteward.ports.context import Clock
from hasteward.ports.kubernetes import LEASES, ApiConflict, ApiNotFound, Json, Kubernetes

DURATION_SECONDS = 30
DEADLINE_SECONDS = 20
RENEW_SECONDS = 5


class LeaderElection:
    """Takes part in the election for one replica.

    `identity` must be unique. By default, it is the host name and a random number.
    """

    def __init__(
        self, api: Kubernetes, clock: Clock, *, namespace: str, name: str = "hasteward", identity: str = ""
    ) -> None:
        """Compete for the Lease `namespace`/`name`, with `identity` as this replica's unique holder name."""
        self.identity = identity or f"{platform.node()}_{secrets.token_hex(4)}"
        #: why the Lease could not be read or written; "" if it could
        self.problem = ""
        self._api = api
        self._clock = clock
        self._namespace = namespace
        self._name = name
        #: the Lease as this replica has last written it; None if it does not hold it
        self._held: Json | None = None
        self._leads_until = clock.monotonic()
        #: the resourceVersion of another replica's Lease, and when this replica first saw it
        self._seen_version = ""
        self._seen_at = 0.0
        self._stop_renewing: Callable[[], None] | None = None

    def leading(self) -> bool:
        """Whether this replica is the leader. Call this before each action that only the leader may start."""
        return self._clock.monotonic() < self._leads_until

    def start(self) -> None:
        """Try to become the leader, and continue in the background."""
        self.renew()
        self._stop_renewing = self._clock.every(RENEW_SECONDS, self.renew)

    def stop(self) -> None:
        """Release the Lease, so that another replica can take over immediately.

        All actions that only the leader may execute MUST have ended.
        """
        if self._stop_renewing is not None:
            self._stop_renewing()
        self._leads_until = self._clock.monotonic()
        if self._held is None:
            return
        spec = self._held["spec"] | {"holderIdentity": "", "leaseDurationSeconds": 1}
        with contextlib.suppress(HastewardError):
            self._api.replace(LEASES, self._namespace, self._name, self._held | {"spec": spec})
        self._held = None

    def renew(self) -> None:
        """Renew the Lease, or take it if it is free. Never raises."""
        try:
            try:
                self._renew()
            except ApiConflict, ApiNotFound:
                # the Lease was changed or deleted, so read it again
                self._held = None
                self._renew()
            self.problem = ""
        except ApiConflict:
            self._held = None
        except HastewardError as error:
            self.problem = error.message

    def _renew(self) -> None:
        """Create, renew or take over the Lease; stop leading if another replica holds it.

        Leadership is counted from before the request, so that a slow response cannot extend it.
        """
        sent_at = self._clock.monotonic()
        lease = self._held or self._read_lease()
        if lease is None:
            meta = {"name": self._name, "namespace": self._namespace}
            body = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta}
            self._held = self._api.create(LEASES, self._namespace, body | {"spec": self._renewed_spec({})})
        elif self._is_free(lease):
            spec = self._renewed_spec(lease.get("spec") or {})
            self._held = self._api.replace(LEASES, self._namespace, self._name, lease | {"spec": spec})
        else:
            self._leads_until = sent_at
            return
        self._leads_until = sent_at + DEADLINE_SECONDS

    def _read_lease(self) -> Json | None:
        try:
            return self._api.get(LEASES, self._namespace, self._name)
        except ApiNotFound:
            return None

    def _is_free(self, lease: Json) -> bool:
        """Whether this replica may take the Lease: it is ours, released, or unchanged for its duration.

        The time counts from when this replica first saw the Lease's version, so that the clocks of different
        machines are never compared.
        """
        spec = lease.get("spec") or {}
        if (spec.get("holderIdentity") or "") in {"", self.identity}:
            return True
        version = str(lease["metadata"].get("resourceVersion"))
        if version != self._seen_version:
            self._seen_version = version
            self._seen_at = self._clock.monotonic()
        return self._clock.monotonic() - self._seen_at >= _duration(spec)

    def _renewed_spec(self, old: dict[str, Any]) -> dict[str, Any]:
        """Return the Lease's spec as renewed by this replica. A change of holder counts as a transition."""
        now = self._clock.now().strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        renewed = old | {"renewTime": now, "leaseDurationSeconds": DURATION_SECONDS}
        if old.get("holderIdentity") == self.identity:
            return renewed
        transitions = old.get("leaseTransitions")
        count = transitions + 1 if isinstance(transitions, int) else 0
        return renewed | {"holderIdentity": self.identity, "acquireTime": now, "leaseTransitions": count}


def _duration(spec: dict[str, Any]) -> float:
    """Return the seconds after which another replica's Lease expires, at 1 to 10 times our own duration.

    Another release of hasteward may use a longer duration. The limits keep an invalid value from causing an
    early takeover, or preventing any.
    """
    seconds = spec.get("leaseDurationSeconds")
    if not isinstance(seconds, int):
        return DURATION_SECONDS
    return min(max(DURATION_SECONDS, seconds), 10 * DURATION_SECONDS)
