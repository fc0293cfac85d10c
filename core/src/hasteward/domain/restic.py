"""The options with which restic uses a repository."""

from __future__ import annotations

import re
from dataclasses import dataclass

from hasteward.domain.errors import InvalidInput

#: an extended option of restic
OPTION = r"[a-z0-9]+\.[a-z0-9-]+=.*"
#: backends whose options say which server is reached
_BY_PROGRAM = ("sftp", "rclone")


@dataclass(frozen=True, slots=True)
class ResticOptions:
    """`extended` are what restic takes after ``-o``. The limits are in KiB/s; 0 is no limit."""

    extended: tuple[str, ...] = ()
    limit_upload: int = 0
    limit_download: int = 0

    def __post_init__(self) -> None:
        for option in self.extended:
            if not re.fullmatch(OPTION, option):
                raise InvalidInput(
                    f"{option.partition('=')[0]!r} is not of the form BACKEND.NAME=VALUE",
                    hint="restic options   # lists them",
                    code="repository.option",
                )

    @property
    def flags(self) -> list[str]:
        """For restic's command line. Of two values of an option, the later one counts."""
        values = dict(option.split("=", 1) for option in self.extended)
        limits = {"upload": self.limit_upload, "download": self.limit_download}
        # restic reads the value of -o as a line of CSV
        quoted = (f"{name}={value}".replace('"', '""') for name, value in values.items())
        return [
            *(f'--option="{option}"' for option in quoted),
            *(f"--limit-{way}={limit}" for way, limit in limits.items() if limit),
        ]

    def reading_from(self, source: ResticOptions, shared_backend: str) -> ResticOptions:
        """For a restic that also reads another repository. It has one set of options for both."""
        ours, theirs = ({o for o in one.extended if o.startswith(shared_backend)} for one in (self, source))
        if shared_backend in _BY_PROGRAM and ours != theirs:
            raise InvalidInput(
                f"restic cannot use two repositories of {shared_backend} with different options at once",
                hint="give both the same options, and tell them apart in the configuration of ssh or rclone",
                code="repository.option",
            )
        return ResticOptions((*source.extended, *self.extended), self.limit_upload, source.limit_download)
