"""Send requests to a worker, and treat its events, questions, output and result as this run's own."""

from __future__ import annotations

import contextlib
import hashlib
import threading
from dataclasses import replace
from typing import Any

from hasteward import __version__
from hasteward.app import traits
from hasteward.app.execution import Execution
from hasteward.app.output_file import Writer
from hasteward.domain.errors import DependencyError, HastewardError, Interrupted, InvalidInput, Unproven
from hasteward.ports.interruption import signal_name
from hasteward.ports.optional import provides
from hasteward.ports.request import Access, ClusterRequest, Confirmation, PasswordText, RepositoryRequest
from hasteward_commands.relay import replay
from hasteward_operator.claims.codec import decoded, encoded
from hasteward_operator.claims.connection import Connection
from hasteward_operator.claims.job import WorkerJob
from hasteward_operator.claims.messages import Done, Frame, Order, PlanQuestion, Reply, Stop


class Follower:
    """Runs requests in a Job that mounts the repository's PVC, and follows them from the user's machine.

    Implements `hasteward.ports.request.Worker`. The Job is created for the first request.
    """

    def __init__(self, run: Execution, repositories: tuple[RepositoryRequest, ...]) -> None:
        """Prepare a Job for the `repositories`, of which at least one is on a PVC. Nothing is created yet."""
        self._run = run
        self._pvc_repository = next(repository for repository in repositories if repository.claim)
        self._job = WorkerJob(run, self._pvc_repository, repositories)
        self._connection: Connection | None = None
        self._worker_version = ""
        self._lock = threading.Lock()
        #: whether the connection was lost while the worker had an order
        self._is_connection_lost = False

    def perform(self, request: Any) -> Any:
        """Send a request to the worker, follow its run, and return its result or raise its error.

        An interrupt is passed on to the worker. An output file only appears if its digest matches.
        """
        run = self._run
        # a function cannot be sent, so `ask` is reset; the worker sends its question as a message
        confirmation = replace(run.confirmation, ask=Confirmation().ask)
        order = Order(request, run.run.id, run.command, confirmation, run.notes)
        line = encoded(order, self._for_the_job)
        with self._lock, contextlib.ExitStack() as stack:
            output = _Output(run, request, stack)
            connection = self._connect()
            try:
                connection.send(line)
                done = self._follow(connection, output)
            except KeyboardInterrupt as interrupt:
                done = self._stop(connection, interrupt)
            except ConnectionError as error:
                self._is_connection_lost = True
                raise self._job.lost(str(error)) from error
            if done.error:
                done.error.hint = self._job.with_account(done.error.hint)
                raise done.error
            output.prove(done.digest)
            return done.result

    def close(self) -> None:
        """Disconnect and delete the Job. After a lost connection, the Job is left to finish its order."""
        if self._connection:
            self._connection.close()
        if not self._is_connection_lost:
            self._job.remove()

    def _connect(self) -> Connection:
        """Return the connection to the worker. The first call starts the Job, and waits until it listens.

        Raise DependencyError if the worker is another version, which might misread a request.
        """
        if self._connection is None:
            self._connection = Connection(
                self._run.kubernetes(self._pvc_repository.access), self._job.start()
            )
            try:
                _, version = self._connection.receive()
            except ConnectionError as error:
                raise self._job.unreachable(str(error)) from error
            self._worker_version = version.decode(errors="replace")
        if self._worker_version != __version__:
            raise self._other_version()
        return self._connection

    def _other_version(self) -> HastewardError:
        """Return the error for a worker of another version. Those before 0.2.4 do not send theirs."""
        theirs = self._worker_version or "0.2.3 or older"
        return DependencyError(
            f"{self._pvc_repository.name} is on a PVC, whose Job runs the operator's hasteward {theirs},"
            f" but this is {__version__}; nothing was done",
            hint="upgrade the operator, or install the operator's version of hasteward here",
            code="claim.release",
        )

    def _follow(self, connection: Connection, output: _Output | None) -> Done:
        """Replay the worker's events, answer its questions and write its data, until the order is done.

        `output` is None after an interrupt. Data and questions are then dropped.
        """
        while True:
            kind, body = connection.receive()
            if kind is Frame.DATA and output:
                output.write(body)
            if kind is not Frame.MESSAGE:
                continue
            match decoded(body):
                case Done() as done:
                    return done
                case PlanQuestion() if output:
                    connection.send(encoded(Reply(self._run.confirmation.ask())))
                case PlanQuestion() | None:
                    pass
                case message:
                    replay(message, self._run.recorder)

    def _stop(self, connection: Connection, interrupt: KeyboardInterrupt) -> Done:
        """Interrupt the worker, and follow it while it cleans up. It may have finished in the meantime."""
        try:
            connection.send(encoded(Stop()))
            done = self._follow(connection, None)
        except ConnectionError:
            raise interrupt from None  # removing the Job interrupts it too
        if done.digest:
            raise interrupt  # the worker has finished its output file, but the rest of the data was dropped
        if isinstance(done.error, Interrupted):
            name = signal_name(interrupt)
            # the worker stops itself with SIGTERM; name the signal that the user has sent instead
            done.error.message = done.error.message.replace("SIGTERM", name)
        return done

    def _for_the_job(self, part: Any) -> Any:
        """Convert a part of a request for use in the Job, for example by resolving a password.

        Raise InvalidInput for anything that only this machine can reach: in the Job, the same path or name
        would mean something else.
        """
        match part:
            case RepositoryRequest() if not part.name:
                raise self._unreachable_from_job("the other repository", "declare it as a BackupRepository")
            case RepositoryRequest():
                secret = self._run.secret(part.password, part.access)
                return replace(part, password=PasswordText(secret.value, secret.source, secret.exact))
            case ClusterRequest() if part.via is not None:
                raise self._unreachable_from_job(part.cluster.name, "use another repository for it")
            case Access() if part != self._pvc_repository.access:
                raise self._unreachable_from_job(
                    "another Kubernetes cluster", "use a repository that both can reach"
                )
            case Access():
                # the Job uses its service account, not this machine's kubeconfig
                return Access()
            case _:
                return part

    def _unreachable_from_job(self, what: str, hint: str) -> HastewardError:
        """Return the error for something that this machine can reach, but the Job cannot."""
        return InvalidInput(
            f"{self._pvc_repository.name} is on a PersistentVolumeClaim, so the command runs in a Job,"
            f" which cannot reach {what} as this machine does",
            hint=hint,
            code="claim.elsewhere",
        )


class _Output:
    """The local file that receives the worker's data, for a request with an `output_file`."""

    def __init__(self, run: Execution, request: Any, stack: contextlib.ExitStack) -> None:
        """Check that the request's output file, if it has one, can be written on this machine.

        The file is opened on `stack` with the first data, and appears when `stack` closes without an error.
        """
        self._run = run
        self._stack = stack
        named = request.output_file if provides(request, traits.WithOutputFile) else ("", False)
        self._name, self._force = named
        self._file: Writer | None = None
        self._digest = hashlib.sha256()
        if self._name:
            run.world.output.check(self._name, force=self._force)

    def write(self, data: bytes) -> None:
        """Append data to the file and to its digest. The first call opens the file."""
        if self._file is None:
            opened = self._run.world.output.opened(self._name, force=self._force)
            self._file = self._stack.enter_context(opened)
        self._digest.update(data)
        self._file.write(memoryview(data))

    def prove(self, digest: str) -> None:
        """Raise Unproven unless the received data has `digest`, the SHA-256 of what the worker has sent.

        Without a digest and without data, the run had no output file, and there is nothing to check.
        """
        if not digest and self._file is None:
            return
        self.write(b"")  # creates the file if the output is empty
        if digest != self._digest.hexdigest():
            raise Unproven(
                "the data that has arrived differs from what the Job has sent",
                hint="run the same command again",
                code="proof.digest",
            )
