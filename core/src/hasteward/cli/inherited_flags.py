"""Decide which settings of a run a suggested command needs, to reach the same cluster and repository."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from hasteward.cli.catalog import installed
from hasteward.cli.flags import paired, suggested_flags
from hasteward.cli.local_paths import is_relative_variable
from hasteward.cli.shared import BASIC
from hasteward.cli.shared.selection import SHARE
from hasteward.config import password
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.config.setting import Setting
from hasteward.config.tables import tables
from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import Flags, Suggestion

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
    *password.SOURCES,
}
#: where and how a scratch server runs
_SCRATCH_SETTINGS = {
    "scratch_namespace",
    "scratch_image",
    "scratch_pull_secret",
    "scratch_user",
    "scratch_storage_class",
    "scratch_setting",
    "programs",
}
#: the flags with which a restore or a comparison starts a scratch server
_SCRATCH_FLAGS = ("--at", "--before", "-i", "--instance")


def command_of(suggestion: Suggestion) -> Command | None:
    """Return the command that a suggestion runs; None if its plugin is absent or broken."""
    catalog = installed()
    try:
        command = catalog.find(catalog.named_by(list(suggestion.words[1:])))
    except InvalidInput:
        return None
    return command.form_with({flag.name for flag in suggestion.flags.items}) if command else None


def inherited_flags(settings: Settings, suggestion: Suggestion) -> Flags:
    """Return the flags of a run that a suggestion needs and does not have yet. None of them is a secret."""
    return Flags(
        *(paired(suggested_flags(given, settings)) for given in missing_settings(settings, suggestion))
    )


def missing_settings(settings: Settings, suggestion: Suggestion) -> list[Resolved]:
    """Return the settings of a run that a suggestion needs, and has no flag for."""
    command = command_of(suggestion)
    if command is None or suggestion.has("--help"):
        return []
    inherited = _inherited_settings(settings, command, suggestion)
    missing = []
    for given in settings.all():
        setting = given.setting
        can_be_repeated = setting.has_flag and not setting.secret
        if not can_be_repeated or _is_found_again(given, settings) or suggestion.has(*spellings(setting)):
            continue
        if setting.name == "into" and "at" in settings and settings.text("at"):
            continue  # It goes with the moment. The restore of a dump would refuse it.
        if setting.engine:
            is_needed = command.about_cluster and (not setting.verbs or suggestion.verb in setting.verbs)
        else:
            is_needed = setting.name in inherited
        if is_needed and suggested_flags(given, settings):
            missing.append(given)
    return missing


def _is_found_again(given: Resolved, settings: Settings) -> bool:
    """Return whether a command that is pasted in another directory gets this value without a flag."""
    if given.origin.is_particular:
        return False
    # As a flag, a variable would override what the table of a repository says.
    may_be_overridden = given.setting.name in {*password.SOURCES, "kubeconfig"}
    if may_be_overridden and tables(settings.file, "repositories"):
        return True
    return not is_relative_variable(given, settings)


def spellings(setting: Setting) -> tuple[str, ...]:
    """Return the flags that give a setting."""
    return (setting.flag, setting.short) if setting.short else (setting.flag,)


def _inherited_settings(settings: Settings, command: Command, suggestion: Suggestion) -> set[str]:
    """Return the names of the settings that lead a suggested command to this run's cluster and repository."""
    names = set(_LOCATION_SETTINGS)
    if suggestion.verb == "verify" or suggestion.has(*_SCRATCH_FLAGS):
        names |= _SCRATCH_SETTINGS
    if not command.every_setting:
        names &= {setting.name for setting in (*command.settings, *BASIC)}
    if "namespace" not in names:
        names.discard("cluster")  # for such a command it only selects a repository, which is named already
    if command.cluster_is_filter:
        names.discard("cluster")  # such a command is suggested to show which clusters exist
    if _names_another_repository(settings, suggestion):
        names -= password.SOURCES
    return names | _share_settings(settings, command.settings)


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


def _names_another_repository(settings: Settings, suggestion: Suggestion) -> bool:
    """Return whether the suggestion has another ``--backups-path`` than this run."""
    own = settings.text("backups_path") if "backups_path" in settings else ""
    return bool(own) and any(location != own for location in suggestion.values("--backups-path"))
