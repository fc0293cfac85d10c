"""Convert settings to the typed parts of requests."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.builtin.policies.kinds import name_in
from hasteward.cli.flags import flags
from hasteward.cli.render.console import Console
from hasteward.cli.render.journal import Journal
from hasteward.cli.shared import SHARED
from hasteward.config import password, variables
from hasteward.config.resolve import Origin, Settings, without_flags
from hasteward.config.setting import engine_settings
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.prefix import place_name
from hasteward.domain.saved import others_may_read
from hasteward.ports.context import Tuning
from hasteward.ports.host import HostRef
from hasteward.ports.request import (
    Access,
    ClusterRequest,
    Password,
    PasswordCommand,
    PasswordFile,
    PasswordSecret,
    PasswordText,
    RepositoryRequest,
)

if TYPE_CHECKING:
    from hasteward.domain.capability import EngineInfo
    from hasteward.domain.option import Value

#: settings that lead to a cluster, in addition to the engine's own options
_PLACE = ("via", "kubeconfig", "context")
#: settings that lead to a repository, in addition to its location, except secrets
_OPENING = (password.FILE, password.COMMAND, password.SECRET, "credentials_file", "kubeconfig", "context")
_TUNING = (
    ("stall_seconds", "stall_timeout"),
    ("heal_seconds", "heal_timeout"),
    ("delete_seconds", "delete_timeout"),
)


def without_secrets(environ: Mapping[str, str]) -> dict[str, str]:
    """The environment for a program that the user has configured: ours without secrets."""
    taken = {variable for setting in SHARED.values() if setting.secret for variable in setting.env}
    return {name: value for name, value in environ.items() if name not in taken}


def _access(chosen: Settings) -> Access:
    """KUBECONFIG may list several files, so the client reads it itself."""
    path = chosen.text("kubeconfig")
    ours = chosen.resolved("kubeconfig").origin is not Origin.ENVIRONMENT
    return Access(Path(path).expanduser() if path and ours else None, chosen.text("context"))


class Requests:
    """Converts `settings`. Warnings and secrets go to the current run and its console."""

    settings: Settings
    execution: Execution
    console: Console
    journal: Journal
    #: the clusters of a job for a command on a repository; flags can select only one
    limits: tuple[ClusterRef, ...] = ()

    @property
    def access(self) -> Access:
        """How to reach the API server."""
        return _access(self.settings)

    @cached_property
    def via(self) -> HostRef | None:
        """The host that ``--via`` leads to; None when the run goes through Kubernetes."""
        prefix = self.settings.resolved("via").value if "via" in self.settings else None
        if prefix is None:
            return None
        try:
            words = tuple(shlex.split(str(prefix)))
        except ValueError as error:
            raise InvalidInput(
                f"--via {prefix!r} cannot be split into words: {error}", code="via.invalid"
            ) from None
        return HostRef(words, place_name(words))

    @cached_property
    def namespace(self) -> str:
        """The namespace that was given, else that of the kubeconfig's context, else ""."""
        chosen = self.settings
        given = chosen.text("namespace") if "namespace" in chosen else ""
        if given or "kubeconfig" not in chosen or ("via" in chosen and chosen.text("via")):
            return given
        if found := self.execution.world.namespace_of(self.access):
            self.journal.detail(f"namespace = {found}   (from the context of the kubeconfig)")
        return found

    def cluster(self) -> ClusterRequest:
        """The cluster that the settings select."""
        chosen, plugins = self.settings, self.execution.plugins
        name = chosen.text("engine")
        if not name:
            installed = ", ".join(sorted(plugins.engines)) or "none; pip install hasteward-<engine>"
            raise InvalidInput(
                f"--engine is required; installed: {installed}",
                hint="give --engine (-e) or HASTEWARD_ENGINE",
                code="setting.missing",
            )
        self._refuse_ignored(plugins.engine(name).info)
        namespace = self.namespace or chosen.required("namespace")
        for one in chosen.all():
            if one.setting.engine and one.setting.secret and one.value:
                self.console.hide(str(one.value))
        seconds = {field: chosen.seconds(setting) for field, setting in _TUNING if setting in chosen}
        return ClusterRequest(
            ClusterRef(name, namespace, chosen.required("cluster")),
            self.access,
            self.via,
            chosen.options(),
            Tuning(**seconds),
            self.flags(),
        )

    def _refuse_ignored(self, info: EngineInfo) -> None:
        """Refuse a flag that this engine ignores. In the environment or file it may be for another engine."""
        for one in self.settings.all():
            if one.setting.name in info.ignores and one.origin.is_particular:
                raise InvalidInput(
                    f"{one.place} has no meaning for engine {info.name}",
                    hint="omit it",
                    code="option.ignored",
                )

    def flags(self, *also: str) -> tuple[str, ...]:
        """The flags of this run that lead to the cluster, and those for the settings in `also`."""
        return tuple(
            word
            for one in self.settings.all()
            if one.setting.engine or one.setting.name in {*_PLACE, *also}
            if one.origin.is_particular and not one.setting.secret
            for word in flags(one)
        )

    def listed_namespace(self) -> str:
        """The namespace to list, "" for all."""
        chosen = self.settings
        if not chosen.flag("all_namespaces"):
            return chosen.text("namespace")
        if chosen.resolved("namespace").origin is Origin.FLAG:
            raise InvalidInput(
                "--namespace and --all-namespaces exclude each other",
                hint="leave one of them out",
                code="setting.conflict",
            )
        return ""

    def engine_options(self) -> dict[str, dict[str, Value]]:
        """The values of all engines' options, for a command that has no flags for them."""
        found = {}
        for engine, settings in engine_settings(self.execution.plugins.options).items():
            found[engine] = without_flags(settings, os.environ, self.settings.file)
            for one in settings:
                if one.secret and (value := found[engine][one.name]):
                    self.console.hide(str(value))
        return found

    def repository(self) -> RepositoryRequest:
        """The repository that the settings select."""
        chosen = self.settings
        location = chosen.required("backups_path")
        name, access = name_in(location), _access(chosen.of_repository)
        if name is None:
            found = RepositoryRequest(location, self._password(), self._credentials(), access=access)
        else:
            found = self._declared(name, access)
        place = chosen.resolved("backups_path")
        typed = [one for one in chosen.all() if one.origin is Origin.FLAG and one.setting.name in _OPENING]
        return replace(
            found,
            table=place.table if place.origin is Origin.TABLE else "",
            flags=tuple(word for one in typed for word in flags(one)),
            require_mount=chosen.flag("require_mount"),
            stall_seconds=chosen.seconds("stall_timeout"),
        )

    def _declared(self, name: str, access: Access) -> RepositoryRequest:
        """The request for a BackupRepository. Flags and tables override its password and credentials."""
        from hasteward.builtin.policies.repository import repository_request

        found = repository_request(self.execution.kubernetes(access), name, access)
        given = {one.setting.name for one in self.settings.all() if one.origin.is_particular and one.value}
        if given.intersection(password.WAYS):
            found = replace(found, password=self._password())
        return replace(found, credentials=self._credentials()) if "credentials_file" in given else found

    def _credentials(self) -> dict[str, str] | None:
        found = self.settings.resolved("credentials_file")
        if not found.value:
            return None
        name = str(found.value)
        if Path(name).is_file() and others_may_read(Path(name).stat().st_mode):
            text = f"group or others may read the credentials in {name}; chmod 600 {name}"
            self.execution.warn("credentials.mode", text)
        return variables.read(name, found.place)

    def _password(self) -> Password:
        found = password.chosen(self.settings)
        value, place = self.settings.text(found.setting.name), found.place
        name = found.setting.name
        if name == password.FILE:
            return PasswordFile(value, place)
        if name == password.COMMAND:
            argv = self.settings.items(password.COMMAND)
            return PasswordCommand(argv, place, without_secrets(os.environ))
        if name == password.SECRET:
            return PasswordSecret(value, place)
        self.console.hide(value.strip())
        if found.origin is Origin.FLAG:
            text = "the password was given as a flag, which other users of this machine can read"
            self.execution.warn("password.argv", f"{text}; use --restic-password-file")
        return PasswordText(value, place)
