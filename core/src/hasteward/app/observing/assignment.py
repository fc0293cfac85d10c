"""What a run was to do, as its observers are told."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, slots=True)
class Assignment:
    """The work that a command or a job was to do. `key` is the same in every run of this work.

    `name` and `repository` are display names; `cluster`, `location` and `selection` identify the data.
    `again` is the command to suggest after an error whose hint has no command. `succeeded` is the time of the
    last success.
    """

    key: str
    cluster: tuple[str, str, str]
    name: str
    again: str
    repository: str = ""
    location: str = ""
    selection: str = ""
    succeeded: datetime | None = None
    is_job: bool = False
    #: what messages call the work, if not by its command
    task: str = ""
    #: whether a person has typed the command at a terminal, and reads its answer there
    is_at_terminal: bool = False
    #: whether this very command, which is no job, has succeeded before
    has_worked: bool = False
    #: the selection of the widest backup that saves this data too
    wider_selection: str = ""
    #: splits a hint into lines; a command that can be pasted becomes a line of its own, a `CommandHint`
    advice: Callable[[str], list[str]] = str.splitlines
    #: completes a suggested command with the flags that address this data
    completed: Callable[[str], str] = lambda command: command
    #: completes a command that is about the whole repository
    for_repository: Callable[[str], str] = str

    @property
    def subject(self) -> str:
        """The name of the data in the title of a notification."""
        return self.name or self.repository
