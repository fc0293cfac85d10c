"""The instance lifecycle: make the data consistent, honour fencing, start the server, reconcile."""

from __future__ import annotations

import datetime as dt
import signal
import socket
import threading
import time
from typing import Any

from . import conf, disk, logs, rewind, slots, synchronous, tablespaces, web, wire
from .door import Door, DoorError
from .fencing import is_fenced
from .lease import PrimaryLease
from .probes import Probes
from .server import Server, bury_orphans, fast, smart
from .settings import Settings

_TICK = 0.25
_REAP_INTERVAL = 2.0
_UNFENCE_PAUSE = 20.0
_STARTUP_TIMEOUT = 60.0
_LONG_POLL = 20.0
_LOG_DRAIN_DELAY = 0.15
_UNDEFINED_FILE = "58P01"
_IN_PLACE = "Primary instance is being restarted in-place"


class End(Exception):
    """Makes the manager exit with this code."""

    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code


class Manager:
    """PID 1. Only the main thread starts, stops and promotes the server; the others only read."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.server = Server(settings)
        #: The latest result of `Door.cluster`: the Cluster, the lab's settings and the archive locations.
        self.told: dict[str, Any] = {"cluster": {}, "level": {}, "scale": 1.0}
        self.fenced = False
        self.rewinding = False
        self._door = Door(settings)
        self._lease = PrimaryLease(self._door, settings.pod)
        self._stop_requested = False
        self._wake = threading.Event()
        self._next_reap = 0.0
        self._next_slots = 0.0
        self._reconciled_version = ""
        self._quorum: dict[str, Any] = {}

    @property
    def cluster(self) -> dict[str, Any]:
        """The Cluster as last seen."""
        cluster: dict[str, Any] = self.told["cluster"]
        return cluster

    @property
    def level(self) -> dict[str, bool]:
        """The feature flags of the emulated operator version."""
        flags: dict[str, bool] = self.told["level"]
        return flags

    @property
    def scale(self) -> float:
        """The lab's `time_scale`."""
        return float(self.told["scale"])

    def run(self) -> int:
        """Run until a stop signal arrives or the server exits."""
        signal.signal(signal.SIGTERM, self._request_stop)
        signal.signal(signal.SIGINT, self._request_stop)
        logs.follow_collector()
        logs.info("Starting CloudNativePG Instance Manager")
        try:
            web.serve(Probes(self).answer)
            self._start_watching()
            self._configure()
            self._rewind_if_needed()
            tablespaces.make_folders(self.cluster)
            if is_fenced(self.cluster, self.settings.pod):
                logs.info("Instance is fenced, won't start PostgreSQL")
                self.fenced = True
            else:
                self._start()
            while True:
                self._run_iteration()
        except End as end:
            time.sleep(_LOG_DRAIN_DELAY)
            return end.code

    # Waiting.

    def _request_stop(self, _number: int, _frame: object) -> None:
        self._stop_requested = True
        self._wake.set()

    def _pause(self, seconds: float) -> None:
        """Sleep for `seconds` (already scaled); a stop signal or the server's exit interrupts it."""
        deadline = time.monotonic() + seconds
        while True:
            self._exit_if_needed()
            left = deadline - time.monotonic()
            if left <= 0:
                return
            self._wake.wait(min(left, _TICK))
            self._wake.clear()

    def _pause_scaled(self, seconds: float) -> None:
        self._pause(seconds * self.scale)

    def _exit_if_needed(self) -> None:
        """Raise End if a stop was requested or the server has exited. Also reap orphans periodically."""
        if time.monotonic() > self._next_reap:
            self._next_reap = time.monotonic() + _REAP_INTERVAL
            bury_orphans()
        if self._stop_requested:
            self._shut_down()
        code = self.server.ended_code()
        if code is not None:
            self._on_server_exit(code)

    def _on_server_exit(self, code: int) -> None:
        """Exit after the server has died, with a special status if the WAL volume is full."""
        logs.error("PostgreSQL process exited with errors", code=code)
        if not disk.has_room(self.settings.pgdata):
            logs.info("Detected low-disk space condition")
            raise End(disk.EXIT_NO_SPACE)
        raise End(1)

    def _shut_down(self) -> None:
        """Handle a stop signal with a smart shutdown, which lets clients disconnect first."""
        if self.server.running:
            self._stop_gracefully()
        self._lease.release()
        raise End(0)

    def _stop_gracefully(self) -> None:
        spec = self.cluster.get("spec", {})
        if self.settings.holds_primary():
            self.server.checkpoint()
        smart_timeout = float(spec.get("smartShutdownTimeout", 180)) * self.scale
        fast_timeout = float(spec.get("stopDelay", 1800)) * self.scale
        self.server.stop(smart(smart_timeout, fast_timeout))

    # Reading the Cluster.

    def _start_watching(self) -> None:
        """Read the Cluster, retrying until the API answers, then watch it in a background thread."""
        while True:
            try:
                self.told = self._door.cluster() or self.told
                break
            except DoorError as error:
                logs.error("Cannot read the Cluster", error=str(error))
                self._pause(0.3)
        threading.Thread(target=self._watch, daemon=True).start()

    def _watch(self) -> None:
        """Long-poll the Cluster forever, and wake the main thread at every change."""
        while True:
            version = self.cluster["metadata"]["resourceVersion"]
            try:
                context = self._door.cluster(version, _LONG_POLL)
            except DoorError, ValueError:
                time.sleep(0.3)
                continue
            if context:
                self.told = context
                self._wake.set()

    def _is_target_primary(self) -> bool:
        target, _ = self._target_and_current_primary()
        return target == self.settings.pod

    def _target_and_current_primary(self) -> tuple[str, str]:
        status = self.cluster.get("status", {})
        return status.get("targetPrimary", ""), status.get("currentPrimary", "")

    # Starting.

    def _configure(self) -> None:
        """Write the configuration files. While that fails, the container runs on without a server.

        Only a data directory that does not exist ends the container.
        """
        while True:
            try:
                conf.write(self.settings, self.told)
            except OSError as error:
                logs.error("Reconciler error", error=str(error))
                if not self.settings.pgdata.exists():
                    raise End(1) from error
                self._pause(1.0)
            else:
                return

    def _rewind_if_needed(self) -> None:
        """Rewind a former primary's data directory, unless this instance is the target primary."""
        backoff = 1.0
        while self.settings.holds_primary():
            # Rewrite on every attempt: a failed pg_rewind can leave these files empty.
            conf.write(self.settings, self.told)
            target, current = self._target_and_current_primary()
            if target == self.settings.pod:
                try:
                    self._claim_primary()
                except _NoLongerTargetError:
                    continue
                return
            if target != current or not self._service_answers():
                self._pause_scaled(1.0)
                continue
            try:
                self._rejoin_as_replica()
            except rewind.RewindError as error:
                logs.error("Reconciler error", error=str(error))
                self._pause_scaled(backoff)
                backoff = min(backoff * 2, 60.0)

    def _service_answers(self) -> bool:
        """Return whether the primary's Service accepts connections. Pause before returning False."""
        try:
            socket.create_connection((self.settings.service, 5432), timeout=2.0).close()
        except OSError:
            self._pause_scaled(4.0)
            return False
        return True

    def _rejoin_as_replica(self) -> None:
        """Turn a former primary into a replica: archive its pending WAL, rewind, and add standby.signal."""
        logs.info("This is an old primary instance, waiting for the switchover to finish: rewinding")
        self.rewinding = True
        try:
            self.server.forget_stale_files()
            rewind.archive_ready(self.settings)
            rewind.rewind(
                self.settings, retries=self.level.get("rewind_retries", False), pause=self._pause_scaled
            )
            conf.write(self.settings, self.told)
            self.settings.standby_signal.touch(mode=0o600)
        finally:
            self.rewinding = False

    def _claim_primary(self) -> None:
        """Take the primary Lease if this operator version has one, then set currentPrimary."""
        if self.level.get("lease"):
            self._lease.acquire(self.cluster.get("spec", {}), self.scale, self._pause_as_target)
        self._publish_primary()

    def _pause_as_target(self, seconds: float) -> None:
        """Pause, then abort the promotion if this instance is no longer the target primary."""
        self._pause(seconds)
        if not self._is_target_primary():
            raise _NoLongerTargetError

    def _publish_primary(self) -> None:
        """Set currentPrimary to this instance, with a resourceVersion check against concurrent writers."""
        while self._target_and_current_primary() != (self.settings.pod, self.settings.pod):
            stamp = dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
            fields = {"currentPrimary": self.settings.pod, "currentPrimaryTimestamp": stamp}
            try:
                self.told = self._door.cluster() or self.told
                if not self._is_target_primary():
                    return
                self._door.patch_status(fields, self.cluster["metadata"]["resourceVersion"])
                self.told = self._door.cluster() or self.told
            except DoorError as error:
                logs.info("Cannot set the current primary yet", error=str(error))
                self._pause(0.1)

    def _start(self) -> None:
        if not disk.has_room(self.settings.pgdata):
            logs.info("Not enough WAL disk space, avoid starting PostgreSQL")
            raise End(disk.EXIT_NO_SPACE)
        self.server.start()

    # Reconciling.

    def _run_iteration(self) -> None:
        """Run one iteration of the main loop: reconcile a changed Cluster, and update the slots when due."""
        version = self.cluster["metadata"]["resourceVersion"]
        if version != self._reconciled_version:
            self._reconciled_version = version
            try:
                self._reconcile()
            except _NoLongerTargetError:
                logs.info("No longer the target primary")
            except (OSError, wire.ServerError, DoorError) as error:
                logs.error("Reconciler error", error=str(error))
                self._reconciled_version = ""
                self._pause_scaled(1.0)
        if time.monotonic() > self._next_slots and not self.fenced:
            _, _, interval = slots.wish(self.cluster)
            self._next_slots = time.monotonic() + max(interval * self.scale, 0.5)
            self._reconcile_slots()
        self._pause(_TICK)

    def _reconcile(self) -> None:
        """Bring the server's fencing, configuration and role in line with the Cluster."""
        self._reconcile_fencing()
        if self.fenced:
            return
        if conf.write(self.settings, self.told):
            self.server.reload()
        target, current = self._target_and_current_primary()
        if self.settings.holds_primary():
            if target != self.settings.pod:
                self._step_down()
            if current != self.settings.pod:
                self._publish_primary()
            elif self.cluster["status"].get("phase") == _IN_PLACE:
                self._restart_in_place()
            self._reconcile_tablespaces()
            self._publish_quorum()
        elif target == self.settings.pod and not self.cluster["spec"].get("replica", {}).get("enabled"):
            self._promote()

    def _reconcile_fencing(self) -> None:
        """Stop the server when the instance becomes fenced, and start it when the fence is lifted."""
        should_be_fenced = is_fenced(self.cluster, self.settings.pod)
        delay = float(self.cluster.get("spec", {}).get("switchoverDelay", 3600)) * self.scale
        if should_be_fenced and not self.fenced:
            logs.info("Fence request is active, proceeding shutting down the instance")
            self.fenced = True
            self.server.stop(fast(delay))
        elif self.fenced and not should_be_fenced:
            logs.info("Unfencing the instance")
            if not disk.has_room(self.settings.pgdata):
                self._stay_stuck()
            self._start()
            # The real manager reports mightBeUnavailable until then, so the operator does not fail over.
            self.server.wait_accepting(_UNFENCE_PAUSE)
            self.fenced = False
            self._pause_scaled(_UNFENCE_PAUSE)
            while self._logins_fail():  # the real manager waits for a login, and sees no new fence meanwhile
                self._pause(1.0)

    def _logins_fail(self) -> bool:
        """Whether the server, once it has started, refuses logins for a missing file."""
        try:
            self.server.sql("SELECT 1")
        except (OSError, wire.ServerError) as error:
            return isinstance(error, wire.ServerError) and error.code == _UNDEFINED_FILE
        return False

    def _stay_stuck(self) -> None:
        """Hang until stopped, even if space is freed: the manager waits for a server it never started."""
        logs.info("Not enough WAL disk space, avoid starting PostgreSQL")
        while not self._stop_requested:
            self._wake.wait(_TICK)
            self._wake.clear()
        raise End(0 if disk.has_room(self.settings.pgdata) else disk.EXIT_NO_SPACE)

    def _step_down(self) -> None:
        """Shut down a primary that is no longer the target, release the Lease, and exit."""
        logs.info("I am an old primary instance: shutting down")
        self.server.checkpoint()
        delay = float(self.cluster.get("spec", {}).get("switchoverDelay", 3600)) * self.scale
        self.server.stop(fast(delay))
        self._lease.release()
        raise End(0)

    def _restart_in_place(self) -> None:
        """Restart the server inside the running container, without a switchover."""
        # Read again: the watched Cluster may predate the end of an earlier restart.
        self.told = self._door.cluster() or self.told
        if self.cluster["status"].get("phase") != _IN_PLACE:
            return
        logs.info("Restarting the instance in-place")
        self._stop_gracefully()
        self._start()
        self.server.wait_accepting(_STARTUP_TIMEOUT)
        self._door.set_phase("Cluster in healthy state", "Primary instance restarted in-place")

    def _promote(self) -> None:
        """Promote: acquire the Lease, wait for the WAL receiver to stop, then start a new timeline."""
        logs.info("I'm the target primary, wait for the wal_receiver to be terminated")
        if self.level.get("lease"):
            self._lease.acquire(self.cluster.get("spec", {}), self.scale, self._pause_as_target)
        self.server.wait_accepting(_STARTUP_TIMEOUT)
        while self.server.sql("SELECT 1 FROM pg_stat_wal_receiver"):
            self._pause_as_target(min(1.0 * self.scale, 1.0))
        logs.info("Extracting pg_controldata and promoting the instance")
        is_promoted = self.server.sql("SELECT pg_promote(true, 60)") == [["t"]]
        if not is_promoted or not self.settings.holds_primary():
            raise OSError("the promotion did not come to an end")
        self.server.checkpoint()
        self._publish_primary()
        self._reconcile_slots()

    def _reconcile_tablespaces(self) -> None:
        """Create the declared tablespaces on a primary and report them in the status."""
        rows = tablespaces.declared(self.cluster)
        if not rows or self.cluster.get("status", {}).get("tablespacesStatus") == rows:
            return
        tablespaces.make(self.server, rows)
        self._door.patch_status({"tablespacesStatus": rows}, self.cluster["metadata"]["resourceVersion"])

    def _publish_quorum(self) -> None:
        """Write the FailoverQuorum status if quorum failover is enabled and the status has changed."""
        status = synchronous.quorum(self.cluster)
        if status and status != self._quorum:
            self._door.put_quorum(status)
            self._quorum = status

    def _reconcile_slots(self) -> None:
        try:
            if self.settings.holds_primary():
                slots.on_primary(self.server, self.settings, self.cluster)
            else:
                slots.on_standby(self.settings, self.cluster)
        except (OSError, wire.ServerError) as error:
            logs.emit("instance-manager", "Cannot keep the replication slots", "debug", error=str(error))


class _NoLongerTargetError(Exception):
    """This instance is no longer the target primary."""
