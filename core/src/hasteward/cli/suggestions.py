"""Complete the commands that messages suggest with the flags of this run, so that they can be pasted."""

from __future__ import annotations

import itertools
import os
import re
import shlex
from collections.abc import Sequence
from typing import TYPE_CHECKING

from hasteward.cli.catalog import installed
from hasteward.cli.flags import flags, shown_flags, suggested_flags
from hasteward.cli.render.hints import hint_lines, is_command, verb_of
from hasteward.cli.shared import BASIC
from hasteward.cli.shared.selection import SHARE
from hasteward.config import password
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.config.setting import Setting

if TYPE_CHECKING:
    from hasteward.cli.command import Command

#: settings that lead to a cluster or repository, in addition to the engine's own options
_LOCATION_SETTINGS = {
    "engine",
    "cluster",
    "namespace",
    "backups_path",
    "kubeconfig",
    "context",
    "via",
    "config",
}
_LOCATION_SETTINGS |= password.SOURCES
#: a kubectl command, up to where its own arguments end
_KUBECTL = re.compile(r"""\bkubectl(?: +(?!-- |[|&<>#])(?:[^\s'"]|'[^']*'|"[^"]*")+)+""")


def complete_command(settings: Settings, command: str) -> str:
    """Add the flags of this run that a suggested command needs and does not have yet, except secrets.

    It never adds ``--yes``: a pasted command has to show its plan and ask before it gives up data.
    """
    if not is_command(command):
        return command
    words = shlex.split(command)
    if words[0] == "kubectl":
        return _complete_kubectl(settings, command)
    if words[0] != "hasteward" or not verb_of(words)[0]:
        return command
    added: list[str] = []
    for given in missing_settings(settings, words):
        added += suggested_flags(given, settings)
    return f"{command} {shlex.join(added)}" if added else command


def missing_settings(settings: Settings, words: Sequence[str]) -> list[Resolved]:
    """Return the settings of this run that the hasteward command `words` needs, and has no flag for."""
    verb, _ = verb_of(list(words))
    # Without the empty value of ``--via ''``, which would match every setting that has no short flag.
    present = {word.partition("=")[0] for word in words} - {""}
    suggested = installed()[verb].form_with(present)
    inherited = _inherited_settings(settings, suggested, words)
    missing = []
    for given in settings.all():
        setting = given.setting
        can_be_repeated = setting.has_flag and not setting.secret
        if not can_be_repeated or not given.origin.is_particular or {setting.flag, setting.short} & present:
            continue
        if setting.engine:
            is_needed = suggested.about_cluster and (not setting.verbs or verb in setting.verbs)
        else:
            is_needed = setting.name in inherited
        if is_needed and suggested_flags(given, settings):
            missing.append(given)
    return missing


def _inherited_settings(settings: Settings, suggested: Command, words: Sequence[str]) -> set[str]:
    """Return the names of the settings that lead a suggested command to this run's cluster and repository."""
    names = set(_LOCATION_SETTINGS)
    if not suggested.every_setting:
        names &= {setting.name for setting in (*suggested.settings, *BASIC)}
    if "namespace" not in names:
        names.discard("cluster")  # for such a command it only selects a repository, which is named already
    if suggested.cluster_is_filter:
        names.discard("cluster")  # such a command is suggested to show which clusters exist
    if _names_another_repository(settings, words):
        names -= password.SOURCES
    return names | _share_settings(settings, suggested.settings)


def pasteable(settings: Settings, hint: str) -> list[str]:
    """Split a hint or a remedy of a JSON answer into lines for people.

    Each command gets a line of its own, with the flags that lead to the same cluster as `settings`.
    """
    return [complete_command(settings, line) if mark == "next" else line for mark, line in hint_lines(hint)]


def _share_settings(settings: Settings, accepted: Sequence[Setting]) -> set[str]:
    """Return which of ``database`` and ``exclude_database`` a suggested undo or discard must repeat.

    If clusters share a server, these keep the command away from the other clusters' databases. It cannot rely
    on the configuration file for them, because the cluster's table may have another name than the cluster.
    `accepted` are the settings of the suggested command.
    """
    names = set()
    for setting in SHARE:
        if setting in accepted and setting.name in settings:
            resolved = settings.resolved(setting.name)
            # As a flag of other commands, --database selects only a part of the cluster.
            if resolved.origin is Origin.TABLE or resolved.setting is setting:
                names.add(setting.name)
    return names


def _names_another_repository(settings: Settings, words: Sequence[str]) -> bool:
    """Return whether the command `words` has another ``--backups-path`` than this run."""
    own = settings.text("backups_path") if "backups_path" in settings else ""
    return bool(own) and any(
        flag == "--backups-path" and value != own for flag, value in itertools.pairwise(words)
    )


def _complete_kubectl(settings: Settings, command: str) -> str:
    """Add this run's ``--kubeconfig`` and ``--context`` to each kubectl call in `command`.

    Without them, kubectl would act on another Kubernetes cluster.
    """
    added: list[str] = []
    for given in settings.all():
        name = given.setting.name
        if name not in {"kubeconfig", "context"} or not given.value or given.setting.flag in command:
            continue
        if name == "kubeconfig" and given.value == os.environ.get("KUBECONFIG"):
            continue  # the only one of our variables that kubectl reads itself
        added += flags(given)
    if not added:
        return command
    return _KUBECTL.sub(lambda call: f"{call[0]} {shlex.join(added)}", command)


def repeat_command(command: Sequence[str], settings: Settings, *more: str) -> str:
    """Return the command line of this run plus the flags `more`; "" if it contained a secret.

    `command` is the name of the command with its positional arguments.
    """
    given = [value for value in settings.all() if value.origin is Origin.FLAG]
    if any(value.setting.secret for value in given):
        return ""
    words = ["hasteward", *command]
    for value in given:
        words += shown_flags(value)
    return shlex.join([*words, *more])
