"""Machines without Kubernetes: commands are run there through a command prefix."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Protocol

from hasteward.domain.errors import DependencyError
from hasteward.domain.hosts.command_secrets import masked_words
from hasteward.domain.hosts.prefix import keeps_pipes, only_switches_account
from hasteward.ports.kubernetes import ExecStream, PodRef


@dataclass(frozen=True, slots=True)
class HostRef:
    """Where commands run: behind this prefix (``docker exec -i shop-db``), or on this machine if it is empty.

    `name` is used in messages instead of the prefix, if it is set. `scratch` is True for a folder that this
    run made on this machine: its streams are local pipes, which lose nothing, and no other run has left
    processes there. `reader` names the target of a run that shares the host with others; see `Host.lock`.
    `holder` describes the run that asks for the lock, for the refusal of other runs.
    """

    prefix: tuple[str, ...] = ()
    name: str = field(default="", compare=False)
    scratch: bool = field(default=False, compare=False)
    reader: str = field(default="", compare=False)
    holder: str = field(default="", compare=False)

    @property
    def shown_prefix(self) -> tuple[str, ...]:
        """The prefix with ``***`` for passwords, for commands that are shown to people."""
        return masked_words(self.prefix)

    @property
    def is_local(self) -> bool:
        """Whether only pipes of this machine lead to the commands. Pipes lose nothing and change nothing."""
        return self.scratch or keeps_pipes(self.prefix)

    def __str__(self) -> str:
        name = self.name or " ".join(self.shown_prefix) or "this host"
        if only_switches_account(name):
            return f"this host (as {name.partition(' -u ')[2].split()[0]})"
        return name


#: Where a program runs: a container in a pod, or the host of ``context.via``.
Place = PodRef | HostRef


def located(place: object) -> str:
    """Return a place with its preposition, for a message: "on this host", or "in" a container or a pod."""
    return f"{'on' if str(place).startswith('this host') else 'in'} {place}"


def is_local(place: Place) -> bool:
    """Return whether the streams of `place` are local pipes, which need no digest at their other end."""
    return isinstance(place, HostRef) and place.is_local


class Host(Protocol):
    """Runs commands on a `HostRef`. Their streams behave, and are proven, like an exec in a pod."""

    def run(
        self, host: HostRef, argv: Sequence[str], *, stall_seconds: float
    ) -> AbstractContextManager[ExecStream]:
        """Start a process; leaving the context ends it.

        Raises DependencyError if the prefix's program is not installed. Environment variables that could hold
        a secret are not passed on.
        """

    def lock(self, host: HostRef) -> AbstractContextManager[None]:
        """Prevent other runs of the same user on this machine from working on `host`.

        Raises Refused (``lock.held``) if another run holds the lock. If `HostRef.reader` is set, the lock is
        shared with runs that have a different reader. The lock ends with the process that holds it.
        """


class HostWithLockFiles(Protocol):
    """A `Host` whose locks are files. Optional."""

    @property
    def locks(self) -> object:
        """The folder of these files."""


class HostWithShells(Protocol):
    """A `Host` whose commands really run, so that a resident shell can stay there. Optional."""

    @property
    def runs_shells(self) -> object:
        """Present on such a host."""


class HostWithLogins(Protocol):
    """A `Host` that stays logged in between its commands. Optional."""

    def log_out(self) -> None:
        """End each login as soon as no command uses it. A later command logs in again."""


class NoHost:
    """The default: the run has no host, and every method raises."""

    def run(
        self, host: HostRef, argv: Sequence[str], *, stall_seconds: float
    ) -> AbstractContextManager[ExecStream]:
        """Raise DependencyError, because this run cannot start processes on a host."""
        del argv, stall_seconds
        raise DependencyError(
            f"this run was given no way to start processes on {host}",
            hint="report this to the author of the program that calls hasteward",
            code="host.none",
        )

    def lock(self, host: HostRef) -> AbstractContextManager[None]:
        """Raise DependencyError, because this run cannot lock a host."""
        raise DependencyError(
            f"this run was given no way to lock {host}",
            hint="report this to the author of the program that calls hasteward",
            code="host.none",
        )
