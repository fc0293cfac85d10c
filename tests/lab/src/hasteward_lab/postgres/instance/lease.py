"""The primary Lease: an instance must hold it before promotion; a dead holder's must expire first."""

from __future__ import annotations

import datetime as dt
import threading
import time
from collections.abc import Callable
from typing import Any

from . import logs
from .door import Door, DoorError

_MIN_RENEWAL_PERIOD = 0.4


def _timestamp() -> str:
    return dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


class PrimaryLease:
    """The Lease that an instance takes before promotion.

    It is renewed while the instance is primary, even if fenced, and released at a clean shutdown.
    """

    def __init__(self, door: Door, pod: str) -> None:
        self._door = door
        self._pod = pod
        self._held = threading.Event()
        self._lock = threading.Lock()

    @property
    def held(self) -> bool:
        """Whether this instance believes that it holds the Lease."""
        return self._held.is_set()

    def acquire(self, spec: dict[str, Any], scale: float, pause: Callable[[float], None]) -> None:
        """Wait until the Lease is free or expired, take it, and keep renewing it.

        The Lease has expired when it has not changed for its whole duration. `pause` sleeps between attempts
        and may raise to give up.
        """
        options = spec.get("primaryLease", {})
        duration = float(options.get("leaseDurationSeconds", 15))
        period = float(options.get("retryPeriodSeconds", 2)) * scale
        last_seen = ("", "")
        unchanged_since = time.monotonic()
        while not self._held.is_set():
            try:
                lease = self._door.lease()
                holder, renewed = _holder_and_renew_time(lease)
                if (holder, renewed) != last_seen:
                    last_seen = (holder, renewed)
                    unchanged_since = time.monotonic()
                    if holder not in {"", self._pod}:
                        logs.info("Waiting for the primary lease", holder=holder)
                expired = time.monotonic() - unchanged_since > duration * scale
                if holder in {"", self._pod} or expired:
                    self._write(lease, self._pod, int(duration))
                    self._held.set()
                    self._start_renewal(int(duration), period)
                    return
            except DoorError as error:
                logs.error("Cannot take the primary lease yet", error=str(error))
            pause(period)

    def release(self) -> None:
        """Release the Lease at a clean shutdown."""
        if not self._held.is_set():
            return
        self._held.clear()
        with self._lock:
            try:
                lease = self._door.lease()
                holder, _ = _holder_and_renew_time(lease)
                if holder == self._pod:
                    self._write(lease, holder="", duration=1)
            except DoorError as error:
                logs.error("Cannot release the primary lease", error=str(error))

    def _start_renewal(self, duration: int, period: float) -> None:
        def renew() -> None:
            while self._held.is_set():
                time.sleep(max(period, _MIN_RENEWAL_PERIOD))
                with self._lock:
                    if not self._held.is_set():
                        return
                    self._renew(duration)

        threading.Thread(target=renew, daemon=True).start()

    def _renew(self, duration: int) -> None:
        """Renew the Lease once, or stop holding it if another instance has taken it."""
        try:
            lease = self._door.lease()
            holder, _ = _holder_and_renew_time(lease)
            if holder not in {"", self._pod}:
                logs.error("The primary lease is held by another instance", holder=holder)
                self._held.clear()
                return
            self._write(lease, self._pod, duration)
        except DoorError as error:
            logs.error("Cannot renew the primary lease", error=str(error))

    def _write(self, lease: dict[str, Any] | None, holder: str, duration: int) -> None:
        """Write the Lease, counting a transition if it has a new holder. An empty `holder` releases it."""
        old = lease or {"metadata": {}, "spec": {}}
        spec = {
            **old["spec"],
            "holderIdentity": holder,
            "leaseDurationSeconds": duration,
            "renewTime": _timestamp(),
        }
        if holder and old["spec"].get("holderIdentity") != holder:
            spec["acquireTime"] = spec["renewTime"]
            spec["leaseTransitions"] = int(old["spec"].get("leaseTransitions", -1)) + 1
        self._door.put_lease({**old, "spec": spec})


def _holder_and_renew_time(lease: dict[str, Any] | None) -> tuple[str, str]:
    spec = (lease or {}).get("spec", {})
    return spec.get("holderIdentity") or "", spec.get("renewTime") or ""
