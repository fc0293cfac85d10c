"""Finds the server program for a scratch server. A machine may have several, of both products."""

from __future__ import annotations

import re
from collections.abc import Mapping

from hasteward import DependencyError, EngineContext, Place, capture
from hasteward_sql.mysql.collect.client import Flavour, one_line, release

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
    installed, said = _installed_servers(context, place)
    if program := choose_server(installed, version, preferred=preferred):
        return program
    raise _no_server_error(f"{flavour} {short_release(version)}", installed, said)


def find_nearest_server(
    context: EngineContext, place: Place, flavour: Flavour, version: str, *, preferred: str = ""
) -> tuple[str, Flavour]:
    """Return the program in `place` that best fits a foreign dump of `version`, and its product."""
    installed, said = _installed_servers(context, place)
    if not installed:
        raise _no_server_error("MariaDB or MySQL", installed, said)
    program = nearest_server(installed, flavour, version, preferred=preferred)
    return program, _flavour_in(installed[program])


def nearest_server(
    installed: Mapping[str, str], flavour: Flavour, version: str, *, preferred: str = ""
) -> str:
    """Return the program in the folder `preferred`; or else of the same product, and the oldest that is no
    older than `version`, because what it dumps can be restored into no older server.
    """

    def distance(program: str) -> tuple[object, ...]:
        number = re.search(r" Ver (\d\S*)", installed[program])
        own = release(number[1] if number else "")[:2]
        is_older = own < release(version)[:2]
        is_other_product = _flavour_in(installed[program]) is not flavour
        return (
            not program.startswith(preferred),
            is_other_product,
            is_older,
            [-n if is_older else n for n in own],
        )

    return min(installed, key=distance)


def _flavour_in(answer: str) -> Flavour:
    return Flavour.MARIADB if "MariaDB" in answer else Flavour.MYSQL


def _installed_servers(context: EngineContext, place: Place) -> tuple[dict[str, str], str]:
    """Return each server program's answer to --version, and what they wrote to stderr."""
    answer = capture(context, place, ["env", "LC_ALL=C", "sh", "-c", _LIST_SERVERS])
    lines = answer.stdout.decode(errors="replace").splitlines()
    return dict(line.split("\t", 1) for line in lines if "\t" in line), answer.stderr


def _no_server_error(wanted: str, installed: Mapping[str, str], said: str) -> DependencyError:
    found = one_line("; ".join(installed.values()) + f" {said}") or "found no mariadbd or mysqld"
    return DependencyError(
        f"the scratch server needs the programs of {wanted}: {found}",
        hint="--programs DIR   # or --scratch-image IMAGE for a pod",
        code="scratch.programs",
    )
