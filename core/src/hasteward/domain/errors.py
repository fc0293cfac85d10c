"""All errors of hasteward, and the exit status of each.

The tree:

    HastewardError                 an error that is shown to the user
      InvalidInput            3    an option, a name, a file or a value is wrong
        SettingMissing        3    a required setting has no value
        NotInRepository       3    the repository holds no such backup
      DependencyError         4    a program, the API or the network is not available
      PermissionDenied        4    the API or a file denied access
      Untried                 4    a backup could not be tried in a drill; that says nothing about it
      RunFailed               1    the work itself failed
        ConnectionLost        1    a dump has lost its connection in a table; nothing was saved
      RepositoryMissing      10    as in restic
      RepositoryLocked       11
      WrongPassword          12
      Refused                21    a safety gate stopped the run; nothing was changed
        Held                 21    a fence or pause of a repair stays, because it protects data
        Overtaken            21    others have changed the cluster, so a repair is given up
      Unproven               22    data could not be proven complete; nothing was saved
      ExecLost                4    the connection of an exec was lost before its data was proven
      SourceLost             22    the member that was dumped has left its cluster; nothing was saved
      Interrupted           130    Ctrl-C or SIGTERM

A message is one sentence about what is wrong; `hint` is the next command or setting. A message must not
contain a secret.
"""

from __future__ import annotations

from datetime import datetime
from enum import IntEnum
from typing import Self

from hasteward.domain.suggestion import Hint


class ExitCode(IntEnum):
    """The exit status. Scripts must treat an unknown one as a failure."""

    OK = 0
    #: the work failed
    FAILED = 1
    #: the command line could not be parsed
    USAGE = 2
    #: a value or the configuration is invalid, or names something that does not exist
    INVALID = 3
    #: a program, the Kubernetes API or a right is missing
    DEPENDENCY = 4
    #: some of the work was done, some was not
    PARTIAL = 5
    #: as in restic: there is no repository at the path
    NO_REPOSITORY = 10
    #: as in restic: the repository is locked
    REPOSITORY_LOCKED = 11
    #: as in restic: the password does not open the repository
    WRONG_PASSWORD = 12
    #: triage found something unhealthy
    UNHEALTHY = 20
    #: a safety gate refused; nothing was touched
    REFUSED = 21
    #: proof or verification failed; nothing was saved
    UNPROVEN = 22
    #: interrupted by SIGINT or SIGTERM
    INTERRUPTED = 130


class HastewardError(Exception):
    """The base class of the errors that end a run with a message and an `exit_code`.

    `message` says in one sentence what is wrong, and `hint` names the next command. `code` is stable and
    meant for scripts; by default it is that of the class. `retryable` means that the same run may succeed
    later.
    """

    exit_code: ExitCode = ExitCode.FAILED
    code: str = "run.failed"
    retryable: bool = False
    #: set where the `code` alone does not tell that only a person can remove the cause
    needs_person: bool = False
    is_forcible: bool = False
    forcing_flag: str = "--force"
    is_of_existing_table: bool = False
    moments: tuple[tuple[str, datetime], ...] = ()

    def __init__(self, message: str, *, hint: str = "", code: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint
        if code:
            self.code = code

    def __str__(self) -> str:
        return self.message  # callers may have added to it

    def forcible(self, flag: str = "--force") -> Self:
        """Mark this restore error as one that `flag` overrides, and return it.

        Core adds the command with that flag to the hint.
        """
        self.is_forcible = True
        self.forcing_flag = flag
        return self

    def of_existing_table(self) -> Self:
        """Mark this error as the refusal to overwrite an existing table, and return it.

        Use it if the engine would replace the table with `RestoreOptions.may_replace_table`. Core replaces
        the hint by the commands for ``diff --rows``, ``--as`` and ``--replace-table``.
        """
        self.is_of_existing_table = True
        return self

    def with_moment(self, what: str, time: datetime) -> Self:
        """Offer a moment to which a recovery can go instead, and return this error.

        Core adds a line to the hint: `what`, and the command with that `time`.
        """
        self.moments = (*self.moments, (what, time))
        return self

    def add_hint(self, line: str) -> None:
        """Append a line to the hint."""
        self.hint = Hint.of_lines([self.hint, line])


class RunFailed(HastewardError):
    """The work has begun and failed.

    If the command of a `download` or `upload` has failed, `program_status` is its exit status, if known. The
    message then begins with `program_task`, the caller's `what`, and ends with `program_stderr`.
    """

    program_task: str = ""
    program_status: int | None = None
    program_stderr: str = ""

    def of_program(self, task: str, status: int | None, stderr: str) -> Self:
        """Record the failed program that the message describes, and return this error."""
        self.program_task = task
        self.program_status = status
        self.program_stderr = stderr
        return self

    def reworded(self, *, task: str | None = None, stderr: str | None = None) -> RunFailed:
        """Return a copy of a program's error, with another `task` or `stderr` in its message and fields."""
        task = self.program_task if task is None else task
        stderr = self.program_stderr if stderr is None else stderr
        middle = self.message.removeprefix(self.program_task).removesuffix(self.program_stderr)
        error = RunFailed(task + middle + stderr, hint=self.hint, code=self.code)
        return error.of_program(task, self.program_status, stderr)


class InvalidInput(HastewardError):
    """The input is wrong or names something that does not exist; nothing was changed."""

    exit_code = ExitCode.INVALID
    code = "input.invalid"


class SettingMissing(InvalidInput):
    """The `setting` has no value; of several, it is the first. With `says_why`, the message explains that."""

    setting: str = ""
    says_why: bool = False

    def named(self, setting: str, *, says_why: bool = False) -> Self:
        """Record which setting is missing, and return this error."""
        self.setting = setting
        self.says_why = says_why
        return self


class NotInRepository(InvalidInput):
    """The repository holds no such backup. The message has the repository as its subject."""

    code = "snapshot.none"


class DependencyError(HastewardError):
    """A program, a server or the network is not available."""

    exit_code = ExitCode.DEPENDENCY
    code = "dependency.unavailable"
    retryable = True


class ProgramMissing(DependencyError):
    """A program is not installed, or is too old. For ``doctor`` that is a problem."""


class PermissionDenied(DependencyError):
    """We were authenticated, but access was denied."""

    code = "permission.denied"
    retryable = False


class Untried(DependencyError):
    """A restore test could not run in this environment, so there is no verdict on the backup.

    The hint says what to provide.
    """

    code = "verify.untried"
    retryable = False


class RepositoryMissing(HastewardError):
    """There is no restic repository at this location."""

    exit_code = ExitCode.NO_REPOSITORY
    code = "repository.missing"


class RepositoryLocked(HastewardError):
    """Another restic process has locked the repository."""

    exit_code = ExitCode.REPOSITORY_LOCKED
    code = "repository.locked"
    retryable = True


class WrongPassword(HastewardError):
    """The password does not open the repository."""

    exit_code = ExitCode.WRONG_PASSWORD
    code = "repository.password"


class Refused(HastewardError):
    """A safety gate stopped the run; nothing was changed. The message names the rule and the evidence."""

    exit_code = ExitCode.REFUSED
    code = "gate.refused"


class Held(Refused):
    """A fence or pause cannot be undone, because uncaptured data could be overwritten without it.

    The journal stays. The next repair works behind this fence, and lifts it at its end.
    """

    code = "undo.held"
    _what_stays = ""

    def keeping(self, what_stays: str) -> Self:
        """Record what stays, as in ``db-2 stays fenced``, and return this error."""
        self._what_stays = what_stays
        return self

    @property
    def what_stays(self) -> str:
        """What stays, without the reason. Unless `keeping` has said it, that is the message up to a colon."""
        return self._what_stays or self.message.partition(": ")[0]


class Overtaken(Refused):
    """Raised by an act if others have changed the cluster so that the treatment must not be finished.

    The treatment's reversible acts are undone, even past its point of no return. The next repair makes a new
    plan.
    """

    code = "heal.overtaken"


class Unproven(HastewardError):
    """The data could not be proven complete, so it was not kept."""

    exit_code = ExitCode.UNPROVEN
    code = "proof.failed"


class ExecLost(DependencyError, Unproven):
    """The connection of an exec ended before the proof did. That says nothing about the data.

    It is an `Unproven` too, so that an engine cleans up after it as after any stream that was cut off.
    """


class SourceLost(Unproven):
    """The member that was dumped has left its cluster. Another member may still give a backup."""

    code = "dump.moved"


class Interrupted(HastewardError):
    """The run was asked to stop and has cleaned up."""

    exit_code = ExitCode.INTERRUPTED
    code = "run.interrupted"
