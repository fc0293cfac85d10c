"""Complete the commands that messages suggest with the flags of this run, so that they can be pasted."""

from __future__ import annotations

import itertools
import os
import re
import shlex
from collections.abc import Sequence

from hasteward.cli.catalog import installed
from hasteward.cli.flags import flags, shown_flags, suggested_flags
from hasteward.cli.render.hints import hint_lines, is_command, verb_of
from hasteward.cli.shared import BASIC
from hasteward.cli.shared.selection import SHARE
from hasteward.config import password
from hasteward.config.resolve import Origin, Settings
from hasteward.config.setting import Setting

#: settings that lead to a cluster or repository, in addition to the engine's own options
_PLACE = {"engine", "cluster", "namespace", "backups_path", "kubeconfig", "context", "via", "config"}
_PLACE |= password.SOURCES
#: a kubectl command, up to where its own arguments end
_KUBECTL = re.compile(r"""\bkubectl(?: +(?!-- |[|&<>#])(?:[^\s'"]|'[^']*'|"[^"]*")+)+""")


def completed(settings: Settings, command: str, *, confirm: bool = False) -> str:
    """Add the flags of this run that a command needs and does not have yet, except secrets.

    `confirm` is for a run without a terminal, where a forced command could not ask: it gets ``--yes``.
    """
    if not is_command(command):
        return command
    words = shlex.split(command)
    if words[0] == "kubectl":
        return _for_kubectl(settings, command)
    verb, _ = verb_of(words)
    if words[0] != "hasteward" or not verb:
        return command
    named = {word.partition("=")[0] for word in words}
    taken = installed()[verb].form_with(named)
    place = (
        set(_PLACE)
        if taken.every_setting
        else {one.name for one in (*taken.settings, *BASIC)}.intersection(_PLACE)
    )
    if "namespace" not in place:
        place.discard("cluster")  # there it only stands for a repository, which is named already
    if _names_another_repository(settings, words):
        place -= password.SOURCES
    place |= _share_settings(settings, taken.settings)
    more: list[str] = []
    for one in settings.all():
        setting = one.setting
        if setting.engine:
            wanted = taken.about_cluster and (not setting.verbs or verb in setting.verbs)
        else:
            wanted = setting.name in place
        if wanted and one.origin.is_particular and not setting.secret:
            more += [] if {setting.flag, setting.short} & named else suggested_flags(one, settings)
    if confirm and taken.confirm_forced and "--force" in named and named.isdisjoint({"--yes", "--dry-run"}):
        more.append("--yes")
    return f"{command} {shlex.join(more)}" if more else command


def pasteable(settings: Settings, hint: str) -> list[str]:
    """The lines of a hint or a remedy of a JSON answer, as people read it: each command stands alone, with
    the flags that lead to the same cluster as these settings.
    """
    return [completed(settings, line) if mark == "next" else line for mark, line in hint_lines(hint)]


def _share_settings(settings: Settings, accepted: Sequence[Setting]) -> set[str]:
    """Return the settings that keep a suggested undo or discard away from the server's other clusters. The
    command does not name the cluster's table, which may have another name than the cluster.
    """
    names = set()
    for setting in SHARE:
        if setting in accepted and setting.name in settings:
            resolved = settings.resolved(setting.name)
            if resolved.origin is Origin.TABLE or resolved.setting is setting:
                names.add(setting.name)
    return names


def _names_another_repository(settings: Settings, words: Sequence[str]) -> bool:
    own = settings.text("backups_path") if "backups_path" in settings else ""
    return bool(own) and any(flag == "--backups-path" and at != own for flag, at in itertools.pairwise(words))


def _for_kubectl(settings: Settings, command: str) -> str:
    """Without them, kubectl would act on another Kubernetes. Of our variables it reads only KUBECONFIG."""
    more = [
        word
        for one in settings.all()
        if one.setting.name in {"kubeconfig", "context"} and one.value and one.setting.flag not in command
        if one.setting.name == "context" or one.value != os.environ.get("KUBECONFIG")
        for word in flags(one)
    ]
    return _KUBECTL.sub(lambda found: f"{found[0]} {shlex.join(more)}", command) if more else command


def repeated(command: Sequence[str], settings: Settings, *more: str) -> str:
    """The command line of this run plus the flags `more`; "" if it contained a secret. `command` is the
    command with its arguments.
    """
    given = [one for one in settings.all() if one.origin is Origin.FLAG]
    if any(one.setting.secret for one in given):
        return ""
    words = [word for one in given for word in shown_flags(one)]
    return shlex.join(["hasteward", *command, *words, *more])
