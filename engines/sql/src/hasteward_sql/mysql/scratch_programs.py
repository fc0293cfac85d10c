"""Finds the server program for a scratch server. A machine may have several, of both products."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import DependencyError, EngineContext, Place, capture
from hasteward_sql.mysql.collect.client import Flavour, one_line

#: Prints the path of each server program, a tab, and its version. A user's PATH often lacks sbin.
_LIST_SERVERS = r"""
set -f; IFS=:; searched=:
for folder in $PATH /usr/sbin /usr/libexec; do
  case $searched in *":$folder:"*) continue ;; esac
  searched=$searched$folder:
  for program in "$folder/mariadbd" "$folder/mysqld"; do
    [ -f "$program" ] && [ -x "$program" ] || continue
    # MariaDB installs its program under both names
    [ "${program##*/}" = mariadbd ] || [ ! "$program" -ef "$folder/mariadbd" ] || continue
    version=$("$program" --no-defaults --version) && printf '%s\t%s\n' "$program" "$version"
  done
done
exit 0
"""


def short_release(version: str) -> str:
    """Return the major and minor version, such as ``10.11``."""
    return ".".join(version.split(".")[:2])


def choose_server(installed: Mapping[str, str], version: str, *, preferred: str = "") -> str | None:
    """Return the program that fits a server of `version`, or None if none has its major and minor version.

    `installed` has each program's answer to --version, in the order of the PATH. One in the folder
    `preferred` comes first, and then one of the very same version.
    """
    fitting = [program for program, answer in installed.items() if f" {short_release(version)}." in answer]
    asked_for = [program for program in fitting if preferred and program.startswith(preferred)]
    number = version.partition("-")[0]
    same = [program for program in fitting if f" {number} " in installed[program].replace("-", " ")]
    return next(iter(asked_for + same + fitting), None)


def find_server(
    context: EngineContext, place: Place, flavour: Flavour, version: str, *, preferred: str = ""
) -> str:
    """Return the path of the program in `place` that fits a server of `version`, or raise DependencyError.

    `preferred` is the folder that the user has named, and must be on the PATH of `place`.
    """
    answer = capture(context, place, ["env", "LC_ALL=C", "sh", "-c", _LIST_SERVERS])
    lines = answer.stdout.decode(errors="replace").splitlines()
    installed = dict(line.split("\t", 1) for line in lines if "\t" in line)
    if program := choose_server(installed, version, preferred=preferred):
        return program
    found = one_line("; ".join(installed.values()) + f" {answer.stderr}") or "found no mariadbd or mysqld"
    raise DependencyError(
        f"the scratch server needs the programs of {flavour} {short_release(version)}: {found}",
        hint="--programs DIR   # or --scratch-image IMAGE for a pod",
        code="scratch.programs",
    )
