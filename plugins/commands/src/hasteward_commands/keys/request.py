"""Manage the keys of a repository. Each key belongs to one password."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.event_lines import plan_data
from hasteward.app.output.results import PlanData
from hasteward.app.world import is_out_of_reach
from hasteward.domain.errors import HastewardError, InvalidInput, Refused, RunFailed, WrongPassword
from hasteward.domain.events import StepDone
from hasteward.domain.plan import GivenUp, Plan, Reversal, Step
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.text import without_passwords
from hasteward.ports.request import (
    Access,
    Password,
    PasswordFile,
    PasswordSecret,
    RepositoryRequest,
)
from hasteward_commands.keys.port import Key, KeyRing, PasswordPlace
from hasteward_commands.keys.pvc_keys import PvcKeyRing
from hasteward_commands.keys.rotation import opened_by, rotate
from hasteward_commands.opening import Opening
from hasteward_restic.parts import launcher_of

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class KeyData(Result):
    """A key. `user` and `host` are where it was created; `current` marks the key of the given password."""

    id: str
    created: datetime
    user: str
    host: str
    current: bool

    @classmethod
    def of(cls, key: Key) -> KeyData:
        """Convert a repository key to its form in the output."""
        return cls(key.id, key.created, key.user, key.host, key.current)


@dataclass(frozen=True, slots=True)
class KeysData(Result):
    """All keys, oldest first."""

    keys: tuple[KeyData, ...]


@dataclass(frozen=True, slots=True)
class KeyChangeData(Result):
    """The key that was added, and those that were removed. `place` is where the new password is stored."""

    added: KeyData | None
    removed: tuple[KeyData, ...]
    place: str
    dry_run: bool
    plan: PlanData


@dataclass(frozen=True, slots=True)
class KeyListRequest:
    """List the keys."""

    command: ClassVar[str] = "key list"
    repository: RepositoryRequest

    def perform(self, run: Execution) -> KeysData:
        """Return the repository's keys, oldest first."""
        keys, password = _open_key_ring(run, self.repository)
        return KeysData(tuple(KeyData.of(key) for key in keys.list(password)))


@dataclass(frozen=True, slots=True)
class KeyAddRequest:
    """Add a password that opens the repository. If its file does not exist, it is created with a random
    password.
    """

    command: ClassVar[str] = "key add"
    #: the file or Secret with the password is changed here, with the rights of the user
    on_this_machine: ClassVar[bool] = True
    repository: RepositoryRequest
    new: Password
    access: Access = field(default_factory=Access)

    def perform(self, run: Execution) -> KeyChangeData:
        """Add a key for the new password, and check that it opens the repository. Other keys stay valid."""
        from hasteward_commands.keys.password_places import PasswordInFile

        file = self.new.name if isinstance(self.new, PasswordFile) else ""
        creates_file = bool(file) and not Path(file).expanduser().exists()
        steps = []
        if creates_file:
            steps.append(Step(f"write a new password to {file}", Reversal.REVERSIBLE))
        steps.append(Step("add a key for the password", Reversal.REVERSIBLE))
        plan = Plan("add a key", tuple(steps))
        keys, password = _open_key_ring(run, self.repository)
        if not run.approve(plan):
            return KeyChangeData(None, (), file, dry_run=True, plan=plan_data(plan))
        if creates_file:
            PasswordInFile(file).create()
        new = run.secret(self.new, self.access)
        value = new.value.strip()
        if existing := opened_by(keys, value):
            raise InvalidInput(
                f"the password from {new.source} opens the repository already, by key {existing.short_id}",
                hint="choose another password",
                code="key.exists",
            )
        keys.add(password, value)
        added = opened_by(keys, value)
        if added is None:
            raise RunFailed(
                f"a key was added, but the password from {new.source} does not open it",
                hint=Hint("remove the newest: ", Suggestion("key list")),
                code="key.not_added",
            )
        return KeyChangeData(KeyData.of(added), (), new.source, dry_run=False, plan=plan_data(plan))


@dataclass(frozen=True, slots=True)
class KeyRemoveRequest:
    """Remove the key whose id begins with `key`, so that its password no longer opens the repository."""

    command: ClassVar[str] = "key remove"
    repository: RepositoryRequest
    key: str

    def perform(self, run: Execution) -> KeyChangeData:
        """Remove the selected key. The key in use is refused, so that the repository stays accessible."""
        keys, password = _open_key_ring(run, self.repository)
        matches = [key for key in keys.list(password) if key.id.startswith(self.key.lower())]
        if len(matches) != 1 or not self.key:
            how_many = "are several keys" if matches else "is no key"
            raise InvalidInput(
                f"there {how_many} whose id begins with {self.key!r}",
                hint=Suggestion("key list"),
                code="key.unknown",
            )
        key = matches[0]
        if key.current:
            raise InvalidInput(
                f"key {key.short_id} belongs to the password that was given",
                hint=Hint("to replace it: ", Suggestion("key rotate")),
                code="key.in_use",
            )
        label = GivenUp(
            f"key {key.short_id}", f"made {key.created:%Y-%m-%d %H:%M} UTC by {key.user} on {key.host}"
        )
        plan = Plan("remove a key", (Step(f"remove {label}", Reversal.FORWARD_ONLY),), (label,))
        if not run.approve(plan):
            return KeyChangeData(None, (), "", dry_run=True, plan=plan_data(plan))
        keys.remove(password, key)
        return KeyChangeData(None, (KeyData.of(key),), "", dry_run=False, plan=plan_data(plan))


@dataclass(frozen=True, slots=True)
class KeyRotateRequest:
    """Replace the password in its file or Secret with a new one.

    `sharing` are the repositories that take their password from there, by name; None for one that cannot be
    opened. The repositories of plugins that use the same Secret are found here.
    """

    command: ClassVar[str] = "key rotate"
    #: the file or Secret with the password is changed here, with the rights of the user
    on_this_machine: ClassVar[bool] = True
    repository: RepositoryRequest
    sharing: tuple[tuple[str, RepositoryRequest | None], ...] = ()

    def perform(self, run: Execution) -> KeyChangeData:
        """Rotate the password. Wherever the run is killed, the stored password opens the repository."""
        place = self._password_place(run)
        keys, _ = _open_key_ring(run, self.repository)
        self._require_unshared(run, place)
        plan = Plan(
            "replace the repository's password",
            (
                Step(f"make a new password, keep it beside {place.name}, and add a key", Reversal.REVERSIBLE),
                Step(f"open the repository with it, and put it into {place.name}", Reversal.REVERSIBLE),
                Step("open the repository from there, and remove the old key", Reversal.FORWARD_ONLY),
            ),
            (GivenUp(f"the password in {place.name}", "other copies of it will stop working"),),
        )
        if not run.approve(plan):
            return KeyChangeData(None, (), place.name, dry_run=True, plan=plan_data(plan))
        self._require_unshared(run, place)  # again: the confirmation may have taken a long time
        done = rotate(keys, place, lambda text: run.recorder.emit(StepDone("key", text)))
        removed = tuple(KeyData.of(key) for key in done.removed)
        return KeyChangeData(KeyData.of(done.key), removed, place.name, dry_run=False, plan=plan_data(plan))

    def _require_unshared(self, run: Execution, place: PasswordPlace) -> None:
        """Raise Refused if another repository reads its password from `place`: rotating would lock it out."""
        sharing = dict(self._plugin_repositories(run))
        sharing.update(self.sharing)
        others = [name for name, request in sharing.items() if self._may_be_other_repository(run, request)]
        if others:
            raise Refused(
                f"{place.name} also holds the password of {without_passwords(', '.join(others))}, which the"
                " new password would not open",
                hint="copy the password to a file or Secret that only this repository uses, name that in its"
                " settings, and run this again",
                code="key.shared",
            )

    def _plugin_repositories(self, run: Execution) -> Iterator[tuple[str, RepositoryRequest | None]]:
        """Yield the name and request of each plugin-declared repository that uses the same password Secret.

        The request is None if the repository's credentials cannot be read.
        """
        password = self.repository.password
        access = self.repository.access
        if not isinstance(password, PasswordSecret):
            return
        run.plugins.require("policies", f"finding the other users of the Secret {password.reference}")
        for named in chain.from_iterable(run.plugins.collect("repositories", run=run, access=access)):
            if named.secret == password.reference:
                try:
                    yield named.name, named.request()
                except HastewardError:
                    yield named.name, None

    def _may_be_other_repository(self, run: Execution, other: RepositoryRequest | None) -> bool:
        """Return whether rotating the password might lock out `other`, which reads it from the same place.

        It is safe only if `other` is this same repository, perhaps at another address, or if the password
        does not open it anyway. In doubt the answer is True, as for None, which stands for unusable settings.
        """
        if other is None:
            return True
        if other.location == self.repository.location:
            return False
        try:
            return bool(run.perform(Opening(other)).id != run.perform(Opening(self.repository)).id)
        except WrongPassword:
            return False
        except HastewardError:
            return True

    def _password_place(self, run: Execution) -> PasswordPlace:
        """Return the file or Secret that stores the password. Raise InvalidInput for any other source."""
        from hasteward_commands.keys.password_places import PasswordInFile, PasswordInSecret

        match self.repository.password:
            case PasswordFile(name, _):
                return PasswordInFile(name)
            case PasswordSecret(reference, source):
                return PasswordInSecret(run.kubernetes(self.repository.access), reference, source)
            case other:
                raise InvalidInput(
                    f"the password comes from {other.source}, where it cannot be replaced",
                    hint="add a key, change the password where it comes from, then remove the old key",
                    code="key.no_place",
                )


def _open_key_ring(run: Execution, repository: RepositoryRequest) -> tuple[KeyRing, str]:
    """Return the repository's key ring and its password, through a worker if only that can reach it."""
    from hasteward_commands.keys.restic import ResticKeys

    if is_out_of_reach(repository):
        keys = PvcKeyRing(run, repository)
        return keys, keys.password()
    launcher = launcher_of(run.repository(repository))
    return ResticKeys(launcher), launcher.password.reveal()
