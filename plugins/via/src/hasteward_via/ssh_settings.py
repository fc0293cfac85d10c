"""Ask ssh for its settings, to learn whether we may share the login of a command prefix."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

_ASK_SECONDS = 10
#: With these settings, the user shares connections already, or ssh would get away from us.
_LEFT_TO_USER = re.compile(
    r"^(controlpath |controlmaster (?!false)|forkafterauthentication yes)", re.MULTILINE
)
_CONFIGURATION_FILE = re.compile(r"^debug1: Reading configuration data (.*)", re.MULTILINE)
#: ``ssh -G`` shows these like the defaults, so they are looked for in the prefix and in the files.
_TURNED_OFF = re.compile(
    r"""^[^#\n]*(control(master|path)[ \t="]+(no|none|false)|(?-i: -\w*S ?none))\b""",
    re.IGNORECASE | re.MULTILINE,
)


@dataclass(frozen=True, slots=True)
class SshSettings:
    """All that ssh takes from its arguments and its files for one destination, as ``ssh -G`` prints it."""

    text: str = field(repr=False)

    @property
    def keeps_alive(self) -> bool:
        """Whether ssh sends something over an idle connection."""
        return "\nserveraliveinterval 0\n" not in self.text


def shareable_settings(prefix: Sequence[str], environment: Mapping[str, str]) -> SshSettings | None:
    """Return the settings of the ssh that begins `prefix`, or None unless we may share its login.

    That needs OpenSSH itself: a script of that name could take one of our options for the host.
    """
    program = shutil.which(prefix[0], path=environment["PATH"])
    try:
        if program is None or not _is_binary(Path(program)):
            return None
        answer = subprocess.run(
            [program, "-G", "-v", *prefix[1:]],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env=environment,
            errors="surrogateescape",
            timeout=_ASK_SECONDS,
            check=True,
            start_new_session=True,
        )
        files = [Path(name) for name in _CONFIGURATION_FILE.findall(answer.stderr)]
        written = [" ".join(prefix), *(file.read_text("utf-8", "replace") for file in files)]
    except OSError, subprocess.SubprocessError:
        return None  # If ssh cannot work, the command says why.
    is_openssh = "\ncontrolmaster " in answer.stdout
    if not is_openssh or _LEFT_TO_USER.search(answer.stdout) or any(map(_TURNED_OFF.search, written)):
        return None
    return SshSettings(answer.stdout)


def _is_binary(program: Path) -> bool:
    with program.open("rb") as file:
        return file.read(4) == b"\x7fELF"
