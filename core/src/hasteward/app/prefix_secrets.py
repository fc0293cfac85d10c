"""Keep the passwords in a command prefix out of a run's output, also if the prefix's program repeats them."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager

from hasteward.domain.hosts.command_secrets import secrets_in
from hasteward.ports.host import Host, HostRef
from hasteward.ports.kubernetes import Channel, ExecStream, ExitStatus, Output

#: a password that may also be the name of a user or a database, as in ``DB_PASSWORD=wordpress``
_NAME_LIKE = re.compile(r"[a-z][a-z0-9_]*")


class HidingHost:
    """A `Host` that tells `hide` the passwords in the prefix of each command.

    A password that looks like a name is hidden only after a command has written it to standard error.
    Otherwise every plan and every suggested command would have ``***`` for the database of the same name.
    """

    def __init__(self, host: Host, hide: Callable[[str], None]) -> None:
        self._host = host
        self._hide = hide

    @contextmanager
    def run(self, host: HostRef, argv: Sequence[str], *, stall_seconds: float) -> Iterator[ExecStream]:
        """Run `argv` behind the host's prefix, and yield its stream, whose output is unchanged."""
        secrets = secrets_in(host.prefix)
        name_like = set(filter(_NAME_LIKE.fullmatch, secrets))
        for secret in secrets - name_like:
            self._hide(secret)
        with self._host.run(host, argv, stall_seconds=stall_seconds) as stream:
            yield _WatchedStream(stream, name_like, self._hide) if name_like else stream

    def lock(self, host: HostRef) -> AbstractContextManager[None]:
        """Lock the host against other runs."""
        return self._host.lock(host)

    def __getattr__(self, name: str) -> object:
        """Pass on the port's optional members, such as the folder of its lock files."""
        return getattr(self._host, name)


class _WatchedStream:
    """An `ExecStream` that tells `hide` each of the ASCII `secrets` that appears on standard error."""

    def __init__(self, stream: ExecStream, secrets: Collection[str], hide: Callable[[str], None]) -> None:
        self._stream = stream
        self._secrets = secrets
        self._hide = hide
        self._longest = max(map(len, secrets))
        #: the end of what was read, because a secret may arrive in two pieces
        self._tail = b""

    def receive(self) -> Output | ExitStatus | None:
        received = self._stream.receive()
        if isinstance(received, Output) and received.channel is Channel.STDERR:
            text = self._tail + bytes(received.data)
            self._tail = text[-self._longest :]
            for secret in self._secrets:
                if secret.encode() in text:
                    self._hide(secret)
        return received

    def send(self, data: bytes | memoryview) -> bool:
        return self._stream.send(data)

    def finish_input(self) -> None:
        self._stream.finish_input()

    def __getattr__(self, name: str) -> object:
        """Pass on the stream's optional members."""
        return getattr(self._stream, name)
