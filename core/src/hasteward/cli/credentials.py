"""The variables of a repository's backend, from the program that `credentials_command` names."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hasteward.adapters.passwords import COMMAND_SECONDS
from hasteward.adapters.programs import run_program
from hasteward.config import variables
from hasteward.domain.errors import InvalidInput, RunFailed


class CommandCredentials(Mapping[str, str]):
    """The variables that a credentials command prints. `place` says where the command was configured.

    The command runs on first use, as a password command does: a file may have many repositories that a run
    does not open, and credentials may expire.
    """

    def __init__(self, argv: Sequence[str], place: str, environment: Mapping[str, str]) -> None:
        """Store the command, which runs on first use. `place` names its flag or file for errors."""
        self._argv = argv
        self._place = place
        self._environment = environment
        self._cached: dict[str, str] = {}

    def __getitem__(self, name: str) -> str:
        return self._variables()[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._variables())

    def __len__(self) -> int:
        return len(self._variables())

    def _variables(self) -> dict[str, str]:
        self._cached = self._cached or self._run_command()
        return self._cached

    def _run_command(self) -> dict[str, str]:
        """Run the credentials command, and parse its ``NAME=VALUE`` lines. Raises InvalidInput, RunFailed."""
        name = f"the credentials command {self._argv[0]!r}"
        try:
            finished = run_program(self._argv, self._environment, seconds=COMMAND_SECONDS)
        except OSError as error:
            text = f"{name} cannot be started: {error.strerror}"
            raise InvalidInput(text, hint=f"see {self._place}", code="setting.variables") from error
        if finished.status == 0:
            credentials = variables.parse(finished.output, f"the output of {name}")
            # a pipeline exits with status 0 even if its first program fails, so no output is a failure too
            if credentials:
                return credentials
        raise RunFailed(
            f"{name} {'printed no variable' if finished.status == 0 else finished.ending}",
            hint=f"run it yourself to see what it says; it is given by {self._place}",
            code="repository.credentials_command",
        )
