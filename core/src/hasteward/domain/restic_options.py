"""The options with which restic uses a repository."""

from __future__ import annotations

import re
from dataclasses import dataclass

from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import Suggestion

#: an extended option of restic
OPTION = r"[a-z0-9]+\.[a-z0-9-]+=.*"
#: backends whose options say which server is reached
_SERVER_IN_OPTIONS = ("sftp", "rclone")


@dataclass(frozen=True, slots=True)
class ResticOptions:
    """The extra options of restic for one repository.

    `extended` are the values of restic's ``-o``. The limits are in KiB/s; 0 means no limit.
    """

    extended: tuple[str, ...] = ()
    limit_upload: int = 0
    limit_download: int = 0

    def __post_init__(self) -> None:
        for option in self.extended:
            if not re.fullmatch(OPTION, option):
                raise InvalidInput(
                    f"{option.partition('=')[0]!r} is not of the form BACKEND.NAME=VALUE",
                    hint=Suggestion("restic", passed=["options"]) + "   # lists them",
                    code="repository.option",
                )

    @property
    def flags(self) -> list[str]:
        """The options as arguments for restic. If an extended option is given twice, the later value wins."""
        values = dict(option.split("=", 1) for option in self.extended)
        flags = []
        for name, value in values.items():
            # restic reads the value of -o as a line of CSV.
            escaped = f"{name}={value}".replace('"', '""')
            flags.append(f'--option="{escaped}"')
        limits = {"upload": self.limit_upload, "download": self.limit_download}
        flags += [f"--limit-{direction}={limit}" for direction, limit in limits.items() if limit]
        return flags

    def reading_from(self, source: ResticOptions, shared_backend: str) -> ResticOptions:
        """Return the options for a restic process that writes to this repository and reads from `source`.

        restic has only one set of options for both. `shared_backend` is the backend that both repositories
        use, if any. Raises InvalidInput if the options of that backend choose the server, and differ.
        """
        ours = {option for option in self.extended if option.startswith(shared_backend)}
        theirs = {option for option in source.extended if option.startswith(shared_backend)}
        if shared_backend in _SERVER_IN_OPTIONS and ours != theirs:
            raise InvalidInput(
                f"restic cannot use two repositories of {shared_backend} with different options at once",
                hint="give both the same options, and tell them apart in the configuration of ssh or rclone",
                code="repository.option",
            )
        return ResticOptions((*source.extended, *self.extended), self.limit_upload, source.limit_download)
