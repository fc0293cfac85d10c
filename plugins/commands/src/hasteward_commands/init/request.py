"""Create a repository."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from hasteward.adapters.location import command_for
from hasteward.app import traits
from hasteward.app.output.document import Result
from hasteward.app.output.event_lines import plan_data
from hasteward.app.output.results import PlanData
from hasteward.domain.errors import HastewardError, InvalidInput, Refused, RepositoryMissing
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.suggestion import Hint
from hasteward.domain.text import without_passwords
from hasteward.ports.optional import provides
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.init.creation_record import KUBERNETES_PREFIX, CreationRecord
from hasteward_commands.protection import store_protections

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository

_ACCEPT_PLAN = Plan("accept the repository that is there", (Step("remember its id on this machine"),))


def _creation_plan(like: str) -> Plan:
    """Return the plan to create a repository. `like` is the repository whose chunker is copied, or ""."""
    chunker = f" with the chunker of {without_passwords(like)}" if like else ""
    create = f"create it{chunker} and remember its id on this machine"
    return Plan(
        "create a repository", (Step("check that there is none yet"), Step(create, Reversal.REVERSIBLE))
    )


@dataclass(frozen=True, slots=True)
class InitData(Result):
    """The new repository. `id` is empty in a dry run. `accepted` means that it was there already."""

    id: str
    location: str
    dry_run: bool
    plan: PlanData
    accepted: bool


@dataclass(frozen=True, slots=True)
class InitRequest:
    """Create a repository.

    `force` forgets the id of the repository that was at this location before. With the chunker parameters of
    `like`, copies between the two repositories share data. With `if_missing`, an existing repository is
    accepted, unless a different repository was there before.
    """

    command: ClassVar[str] = "init"
    repository: RepositoryRequest
    force: bool = False
    like: RepositoryRequest | None = None
    if_missing: bool = False

    def perform(self, run: Execution) -> InitData:
        """Create the repository, or accept the existing one. No other request creates a repository.

        Without `force`, raise Refused if a repository was here and is gone: an empty repository in its place
        would hide that the backups are lost.
        """
        like = run.repository(self.like, beside=self.repository) if self.like else None
        if like is not None:
            like.open()  # its chunker parameters are copied, so fail early if it cannot be read
        repository = run.repository(self.repository)
        if not self.force:
            self._refuse_if_deleted_but_recoverable(run, repository)
            if self.if_missing and self.repository.name.startswith(KUBERNETES_PREFIX):
                # A deployment's Job runs this for a BackupRepository at every sync. A new pod does not
                # remember earlier repositories as a machine does, so a ConfigMap has to.
                return self._create_with_kubernetes_record(run, repository, like)
        return self._create_or_accept(run, repository, like)

    def _create_with_kubernetes_record(
        self, run: Execution, repository: Repository, like: Repository | None
    ) -> InitData:
        """Create or accept the repository of a BackupRepository, and record in a ConfigMap that it exists.

        Raise Refused if it is on record but gone. A deployment repeats `init` at every sync, and must not
        hide lost backups behind an empty repository. A Lease keeps two Jobs from creating it at once.
        """
        record = CreationRecord(run, self.repository)
        will_create = not run.dry_run and not self._can_accept_existing(repository)
        lock = record.locked() if will_create else nullcontext()
        with lock:
            # Look again: another Job may have created the repository while this run waited for the lock.
            if not self._can_accept_existing(repository) and record.has_existed():
                force_command = command_for(
                    self.repository.location, self.repository.words, "init", "--force"
                )
                raise Refused(
                    f"the repository of {self.repository.name} is lost: it has existed, and now there is"
                    f" none at {without_passwords(self.repository.location)}",
                    hint=Hint(
                        "bring its volume or bucket back; to abandon its backups and start a new"
                        " repository: ",
                        force_command,
                    ),
                    code="repository.gone",
                )
            data = self._create_or_accept(run, repository, like)
            # Record it last. Otherwise a killed run would leave a record without a repository.
            if not run.dry_run:
                record.write()
            return data

    def _create_or_accept(self, run: Execution, repository: Repository, like: Repository | None) -> InitData:
        """Create the repository. With `force` or `if_missing`, accept an existing repository instead.

        `like` is the repository whose chunker parameters are copied, if any.
        """
        location = self.repository.location
        plan = _creation_plan(self.like.location if self.like else "")
        if run.dry_run:
            accepted = self._can_accept_existing(repository)
            plan = _ACCEPT_PLAN if accepted else plan
            run.approve(plan)
            return InitData("", location, dry_run=True, plan=plan_data(plan), accepted=accepted)
        if self.force:
            # this machine remembers the id of the repository that was here, and would refuse another
            run.world.forget(location)
        if self.if_missing and self._can_accept_existing(repository):
            info = repository.open()
            return InitData(
                info.id, info.location, dry_run=False, plan=plan_data(_ACCEPT_PLAN), accepted=True
            )
        try:
            info = repository.init(like)
        except InvalidInput as error:
            if error.code != "repository.exists" or not self.force:
                raise
            # accept the existing one; opening it records its id
            info = repository.open()
            run.warn(
                "repository.accepted",
                f"there is already a repository: {info.id[:10]} is accepted from now on",
            )
            return InitData(
                info.id, info.location, dry_run=False, plan=plan_data(_ACCEPT_PLAN), accepted=True
            )
        return InitData(info.id, info.location, dry_run=False, plan=plan_data(plan), accepted=False)

    def _refuse_if_deleted_but_recoverable(self, run: Execution, repository: Repository) -> None:
        """Raise Refused if the repository was deleted, but can be recovered from the bucket's old versions.

        A new repository would be written over it. The check works even if this machine never used it.
        """
        force_command = command_for(self.repository.location, self.repository.words, "init", "--force")
        try:
            # Called only for its error: it raises if the plugin that inspects a bucket is unavailable.
            store_protections(run, self.repository, "looking for a deleted repository in the bucket")
        except (HastewardError, ModuleNotFoundError) as error:
            # It is unknown whether a repository was deleted. That matters only if none exists now.
            if not (self.if_missing and self._can_accept_existing(repository)):
                if isinstance(error, HastewardError):
                    error.add_hint(Hint("if no repository was ever deleted there: ", force_command))
                raise
        was_deleted = provides(repository, traits.RecoverableRepository) and repository.way_back()
        if not was_deleted:
            return
        try:
            repository.open()
        except RepositoryMissing as error:
            raise Refused(
                f"the repository at {without_passwords(self.repository.location)} was deleted",
                # A plugin's advice may be plain text, whose command is found only on a line of its own.
                hint=Hint(error.hint, "\nto abandon it and start a new repository: ", force_command),
                code="repository.gone",
            ) from error

    def _can_accept_existing(self, repository: Repository) -> bool:
        """Return whether a repository exists already and can be accepted.

        Raises InvalidInput if it exists and neither `force` nor `if_missing` is set.
        """
        try:
            existing = repository.open()
        except RepositoryMissing:
            return False
        except Refused as refusal:
            if refusal.code == "repository.changed" and self.force:
                return True
            raise
        if self.force or self.if_missing:
            return True
        raise InvalidInput(
            f"there is already a repository at {existing.location}",
            hint="use it as it is, or choose another --backups-path",
            code="repository.exists",
        )
