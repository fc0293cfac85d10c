"""Find restic, and refuse versions that would save incomplete backups."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from hasteward.adapters.xdg import xdg_path
from hasteward.domain.errors import DependencyError
from hasteward.domain.suggestion import Hint, Suggestion

#: the first version with --stdin-from-command and the exit codes 10 and 11
OLDEST = (0, 17, 0)
#: cannot save a stream to a path with directories, which all our paths have (restic issue 5324)
BROKEN = (0, 18, 0)
_VERSION = re.compile(r"(\d+)\.(\d+)(?:\.(\d+))?")
_HINT = Hint("install restic 0.17 or newer (not 0.18.0): ", Suggestion("install-restic"))
_ANSWER_SECONDS = 30


@dataclass(frozen=True, slots=True)
class ResticProgram:
    """A supported restic."""

    path: str
    version: str


def own_path() -> Path | None:
    """Return the path where ``hasteward install-restic`` puts restic, or None without a home directory."""
    return xdg_path(os.environ, "DATA", "hasteward/restic")


def program_name() -> str:
    """Return the path of the restic that hasteward has installed, or else the name to look for on PATH."""
    own = own_path()
    return str(own) if own and os.access(own, os.F_OK) else "restic"


def find_program(name: str = "") -> ResticProgram:
    """Find restic, by default as `program_name` says, and check its version."""
    name = name or program_name()
    path = shutil.which(name)
    if path is None:
        raise DependencyError(f"the program {name!r} was not found", hint=_HINT, code="restic.missing")
    version = _reported_version(path)
    numbers = _VERSION.search(version)
    if numbers is None:
        raise DependencyError(f"{path} does not report its version", hint=_HINT, code="restic.version")
    release = (int(numbers[1]), int(numbers[2]), int(numbers[3] or 0))
    if release < OLDEST:
        raise DependencyError(
            f"{path} is restic {numbers[0]}, which is too old: it cannot tell a dump that was cut off"
            " from a whole one",
            hint=_HINT,
            code="restic.version",
        )
    if release == BROKEN:
        raise DependencyError(
            f"{path} is restic 0.18.0, which cannot save a stream below a directory (restic issue 5324)",
            hint=_HINT,
            code="restic.version",
        )
    return ResticProgram(path, numbers[0])


def _reported_version(path: str) -> str:
    """Run ``restic version`` and return the version text. Before 0.17 the output is plain text, not JSON."""
    try:
        answer = subprocess.run(
            [path, "version", "--json"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            # not our whole environment, which may contain the password
            env={"PATH": os.environ.get("PATH", os.defpath)},
            timeout=_ANSWER_SECONDS,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise DependencyError(
            f"{path} could not be started: {error}", hint=_HINT, code="restic.missing"
        ) from error
    text = answer.stdout.decode("utf-8", "replace")
    try:
        return str(json.loads(text)["version"])
    except ValueError, TypeError, KeyError:
        return text[:200]
