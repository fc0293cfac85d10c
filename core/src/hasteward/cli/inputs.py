"""What a command makes its request from: settings, converted to the typed parts of requests."""

from __future__ import annotations

import os
import platform
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from pathlib import Path
from typing import cast

from hasteward.app.execution import Execution
from hasteward.app.own_paths import named_in
from hasteward.cli.flags import shown_flags, suggested_flags
from hasteward.cli.shared import secret_variables
from hasteward.config import password, variables
from hasteward.config.resolve import Origin, Settings, without_flags
from hasteward.config.setting import engine_settings
from hasteward.domain.capability import Capability, EngineInfo, Supported
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.command_secrets import secrets_in
from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import Value
from hasteward.domain.prefix import host_name, place_name
from hasteward.domain.restic import ResticOptions
from hasteward.domain.saved import others_may_read
from hasteward.domain.selection import Selection
from hasteward.plugins import INSTALL_AN_ENGINE, Lookup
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

#: settings that lead to a cluster, in addition to the engine's own options
_PLACE = ("via", "kubeconfig", "context")
#: settings that lead to a repository, in addition to its location, except secrets
_OPENING = {*password.SOURCES, "restic_option", "kubeconfig", "context"}
#: settings that mean nothing without Kubernetes
_OF_KUBERNETES = ("kubeconfig", "context", "pod", "secret_name", "scratch_namespace", password.SECRET)
_TUNING = (
    ("stall_seconds", "stall_timeout"),
    ("heal_seconds", "heal_timeout"),
    ("delete_seconds", "delete_timeout"),
)


def _restic_options(chosen: Settings, declared: ResticOptions) -> ResticOptions:
    """The options that were given, over those that a plugin's repository has `declared`."""
    up, down = chosen.integer("limit_upload"), chosen.integer("limit_download")
    return ResticOptions(
        (*declared.extended, *chosen.items("restic_option")),
        declared.limit_upload if up is None else up,
        declared.limit_download if down is None else down,
    )


def _access(chosen: Settings) -> Access:
    """KUBECONFIG may list several files, so the client reads it itself."""
    path = chosen.text("kubeconfig")
    ours = chosen.resolved("kubeconfig").origin is not Origin.ENVIRONMENT
    return Access(Path(path).expanduser() if path and ours else None, chosen.text("context"))


@dataclass
class Inputs:
    """The settings and arguments of a command, from flags, a job's tables or a task of the operator.

    `settings.text(name)`, `flag`, `integer`, `seconds` and `items` return the value of one of its options.
    Warnings and secrets go to the run, `execution`.
    """

    settings: Settings
    execution: Execution
    arguments: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    #: the clusters of a job for a command on a repository; flags can select only one
    limits: tuple[ClusterRef, ...] = ()
    #: the zone of the cluster's policy; by default this machine's
    time_zone: str = ""
    #: the values for `engine_options`, if they do not come from the environment and the file
    options: Mapping[str, Mapping[str, Value]] | None = None
    #: the name of the job whose settings these are
    job: str = ""

    def words(self, argument: str) -> tuple[str, ...]:
        """The words of a positional argument."""
        return self.arguments.get(argument, ())

    def word(self, argument: str) -> str:
        """The first word of a positional argument, "" if it was not given."""
        return next(iter(self.words(argument)), "")

    @property
    def wide(self) -> bool:
        """Whether tables show all columns (``--output wide``)."""
        return self.settings.text("output") == "wide"

    def has_triage(self, request: ClusterRequest) -> bool:
        """Whether the cluster's engine supports triage."""
        engine = self.execution.plugins.engine(request.cluster.engine)
        return isinstance(engine.info.capability(Capability.TRIAGE), Supported)

    def environment(self) -> dict[str, str]:
        """The environment for a program that the user has configured: ours without secrets."""
        secrets = secret_variables(self.execution.plugins)
        return {name: value for name, value in os.environ.items() if name not in secrets}

    @property
    def access(self) -> Access:
        """How to reach the API server."""
        return _access(self.settings)

    @property
    def without_kubernetes(self) -> bool:
        """Whether this machine has no Kubernetes, and no setting asks for it."""
        values = {found.setting.name: found.value for found in self.settings.all()}
        if self.execution.world.has_kubernetes() or any(map(values.get, _OF_KUBERNETES)):
            return False
        engine = self.execution.plugins.engines.get(str(values.get("engine")))
        is_declared = str(values.get("backups_path")).startswith("kubernetes:")
        return (engine is None or engine.info.via) and not is_declared

    def warn_of_unread_file(self) -> None:
        """For an answer that says that something is not configured."""
        if path := self.settings.file.unread:
            text = (
                f"this user may not read the configuration file {path}; to use it, run the command with sudo"
            )
            self.execution.warn("config.unreadable", text)

    @property
    def via(self) -> HostRef | None:
        """The host that ``--via`` leads to; None when the run goes through Kubernetes."""
        if "via" not in self.settings:
            return None
        prefix = self.settings.resolved("via").value
        if prefix is None:
            engine = self.execution.plugins.engines.get(self.settings.text("engine"))
            local = engine and engine.info.local and engine.info.local(self.settings.options())
            return HostRef() if local else None
        try:
            words = tuple(shlex.split(str(prefix)))
        except ValueError as error:
            raise InvalidInput(f"--via cannot be split into words: {error}", code="via.invalid") from None
        # sudo and others repeat the command in their errors. NAME=VALUE is hidden as a whole, because the
        # value alone may also be the name of a user or a database.
        for word in words:
            if secrets_in([word]):
                self.execution.recorder.hide(word)
        return HostRef(words, place_name(words))

    @cached_property
    def namespace(self) -> str:
        """The namespace that was given; else that of the kubeconfig's context, or the host's name."""
        chosen = self.settings
        given = chosen.text("namespace") if "namespace" in chosen else ""
        if given or "kubeconfig" not in chosen:
            return given
        via = self.via
        if not (via and via.prefix) and (found := self.execution.world.namespace_of(self.access)):
            self.execution.recorder.detail(f"namespace = {found}   (from the context of the kubeconfig)")
            return found
        return host_name(via.prefix, platform.node()) if via else ""

    def cluster(self) -> ClusterRequest:
        """The cluster that the settings select."""
        chosen, plugins = self.settings, self.execution.plugins
        name = chosen.text("engine")
        if not name:
            installed = ", ".join(sorted(plugins.engines)) or f"none; {INSTALL_AN_ENGINE}"
            raise InvalidInput(
                f"--engine is required; installed: {installed}",
                hint="give --engine (-e) or HASTEWARD_ENGINE",
                code="setting.missing",
            )
        self._refuse_ignored(plugins.engine(name).info)
        namespace = self.namespace or chosen.required("namespace")
        for one in chosen.all():
            if one.setting.engine and one.setting.secret and one.value:
                self.execution.recorder.hide(str(one.value))
        seconds = {key: chosen.seconds(setting) for key, setting in _TUNING if setting in chosen}
        sessions = chosen.integer("restore_sessions") if "restore_sessions" in chosen else None
        return ClusterRequest(
            ClusterRef(name, namespace, chosen.required("cluster")),
            self.access,
            self.via,
            chosen.options(),
            Tuning(**seconds, parallel=sessions or 0),
            self._flags((), for_any_command=True),
            self.time_zone,
            self._own_paths() if self.via else (),
        )

    def selected_cluster(self) -> ClusterRequest:
        """The cluster with its selection, for a command that must leave its server's other clusters alone."""
        databases = self.typed("database") or self.settings.items("database")
        excluded = self.settings.items("exclude_database")
        if self.typed("exclude_database"):
            excluded += self._configured("exclude_database")
        elif self.typed("database"):
            excluded = ()
        return replace(self.cluster(), selection=Selection(databases, excluded))

    def configured_selection(self) -> Selection:
        """The databases that the cluster's table selects, whatever the flags of this run ask for."""
        return Selection(self._configured("database"), self._configured("exclude_database"))

    def _configured(self, name: str) -> tuple[str, ...]:
        resolved = self.settings.resolved(name)
        value = resolved.overridden if resolved.origin is Origin.FLAG else resolved.value
        return value if isinstance(value, tuple) else ()

    def _own_paths(self) -> tuple[str, ...]:
        """Also those of the file's other clusters and repositories."""
        file, resolved = self.settings.file, (*self.settings.all(), *self.settings.of_repository.all())
        given = ((found.setting.name, found.value) for found in resolved)
        settings = (*given, *file.values.items(), *file.options.items(), *file.tables.items())
        return (str(file.path or ""), *named_in(settings))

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
        return self._flags(also, for_any_command=False)

    def _flags(self, also: tuple[str, ...], *, for_any_command: bool) -> tuple[str, ...]:
        words = []
        for given in self.settings.all():
            setting = given.setting
            if for_any_command and len(setting.verbs) == 1:
                continue  # other commands would reject it
            is_wanted = setting.engine or setting.name in {*_PLACE, *also}
            if is_wanted and given.origin.is_particular and not setting.secret:
                words += suggested_flags(given, self.settings)
        return tuple(words)

    def selection(self) -> Selection:
        """What the settings select of a cluster."""
        names = ("database", "exclude_database", "exclude_table_data")
        return Selection(*(tuple(dict.fromkeys(self.settings.items(name))) for name in names))

    def typed(self, name: str) -> tuple[str, ...]:
        """The values of a list or a text, if a flag gave them. An empty one would mean everything, and is
        refused: it is usually a shell variable that was not set.
        """
        found = self.settings.resolved(name)
        if found.origin is not Origin.FLAG:
            return ()
        values = found.value if isinstance(found.value, tuple) else (str(found.value),)
        if not all(values):
            raise InvalidInput(f"{found.place} is empty", code="setting.invalid")
        return tuple(dict.fromkeys(values))

    def moment(self, name: str) -> datetime:
        """The past time that a setting gives, as people type it."""
        from hasteward.domain.moment import parse_moment
        from hasteward.domain.zone import named

        flag, now = self.settings.resolved(name).setting.flag, self.execution.clock.now()
        return parse_moment(self.settings.text(name), now, named(self.time_zone), flag)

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
        if self.options is not None:
            return {engine: dict(values) for engine, values in self.options.items()}
        found = {}
        for engine, settings in engine_settings(self.execution.plugins.options).items():
            found[engine] = without_flags(settings, os.environ, self.settings.file)
            for one in settings:
                if one.secret and (value := found[engine][one.name]):
                    self.execution.recorder.hide(str(value))
        return found

    def repository(self) -> RepositoryRequest:
        """The repository that the settings select."""
        chosen = self.settings.of_repository
        location, access = chosen.required("backups_path"), _access(chosen)
        if (lookup := self.lookup(location)) is None:
            found = RepositoryRequest(location, self._password(), self._credentials(), access=access)
        else:
            found = self._declared(lookup, access)
        place = chosen.resolved("backups_path")
        typed = [one for one in chosen.all() if one.origin is Origin.FLAG and one.setting.name in _OPENING]
        return replace(
            found,
            table=place.table if place.origin is Origin.TABLE else "",
            flags=tuple(word for one in typed for word in shown_flags(one)),
            options=_restic_options(chosen, found.options),
            require_mount=chosen.flag("require_mount"),
            stall_seconds=chosen.seconds("stall_timeout"),
        )

    def lookup(self, location: str) -> Lookup | None:
        """The plugin's function for a location such as ``kubernetes:NAME``; None for a path or a URL."""
        from hasteward.adapters.restic.location import backend_of

        if not re.match(r"[a-z][a-z0-9+.-]*:", location) or backend_of(location):
            return None
        plugins = self.execution.plugins
        if location.startswith("kubernetes:") and plugins.is_missing("policies"):
            # refused only when it is looked up, because many commands never open their repository
            return cast("Lookup", lambda *_: plugins.require("policies", f"the repository {location}"))
        return next(filter(None, (plugin.repository(location) for plugin in plugins.loaded)), None)

    def _declared(self, lookup: Lookup, access: Access) -> RepositoryRequest:
        """The request for a plugin's repository. Flags and tables override its password and credentials."""
        found = lookup(self.execution.kubernetes(access), access)
        chosen = self.settings.of_repository
        given = {one.setting.name for one in chosen.all() if one.origin.is_particular and one.value}
        if given.intersection(password.WAYS):
            found = replace(found, password=self._password())
        if given.intersection(password.CREDENTIALS):
            found = replace(found, credentials=self._credentials())
        return found

    def _credentials(self) -> Mapping[str, str] | None:
        chosen = self.settings.of_repository
        found = password.strongest(chosen, password.CREDENTIALS)
        if found is None:
            return None
        if found.setting.name == password.CREDENTIALS_COMMAND:
            from hasteward.cli.credentials import CommandCredentials

            return CommandCredentials(chosen.items(found.setting.name), found.place, self.environment())
        name = str(found.value)
        if Path(name).is_file() and others_may_read(Path(name).stat().st_mode):
            text = f"group or others may read the credentials in {name}; chmod 600 {name}"
            self.execution.warn("credentials.mode", text)
        return variables.read(name, found.place)

    def _password(self) -> Password:
        chosen = self.settings.of_repository
        found = password.chosen(chosen)
        value, place = chosen.text(found.setting.name), found.place
        name = found.setting.name
        if name == password.FILE:
            return PasswordFile(value, place)
        if name == password.COMMAND:
            argv = chosen.items(password.COMMAND)
            return PasswordCommand(argv, place, self.environment())
        if name == password.SECRET:
            return PasswordSecret(value, place)
        self.execution.recorder.hide(value.strip())
        if found.origin is Origin.FLAG:
            text = "the password was given as a flag, which other users of this machine can read"
            self.execution.warn("password.argv", f"{text}; use --restic-password-file")
        return PasswordText(value, place)
