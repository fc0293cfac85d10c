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
from hasteward.app.own_paths import paths_in_settings
from hasteward.cli.flags import refuse_masked, shown_flags, suggested_flags, with_secrets_in_table
from hasteward.cli.shared import secret_variables
from hasteward.config import password, variables
from hasteward.config.resolve import Origin, Settings, without_flags
from hasteward.config.setting import engine_settings
from hasteward.domain.capability import Capability, EngineInfo, Supported
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, SettingMissing
from hasteward.domain.hosts.command_secrets import secrets_in
from hasteward.domain.hosts.prefix import host_name, place_name
from hasteward.domain.option import Value
from hasteward.domain.restic_options import ResticOptions
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.text import others_may_read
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
_CLUSTER_ACCESS = ("via", "kubeconfig", "context")
#: settings that lead to a repository, in addition to its location, except secrets
_REPOSITORY_ACCESS = {*password.SOURCES, "restic_option", "kubeconfig", "context"}
#: settings that mean nothing without Kubernetes
_OF_KUBERNETES = ("kubeconfig", "context", "pod", "secret_name", "scratch_namespace", password.SECRET)
#: fields of `Tuning`, each with the setting that provides it
_TUNING = (
    ("stall_seconds", "stall_timeout"),
    ("heal_seconds", "heal_timeout"),
    ("delete_seconds", "delete_timeout"),
)


def _restic_options(settings: Settings, declared: ResticOptions) -> ResticOptions:
    """Merge restic's options: `settings` override what a plugin's repository has `declared`."""
    upload = settings.integer("limit_upload")
    download = settings.integer("limit_download")
    return ResticOptions(
        extended=(*declared.extended, *settings.items("restic_option")),
        limit_upload=declared.limit_upload if upload is None else upload,
        limit_download=declared.limit_download if download is None else download,
    )


def _access(settings: Settings) -> Access:
    """Return the kubeconfig and the context with which to reach the API server."""
    path = settings.text("kubeconfig")
    # KUBECONFIG may list several files, so the client reads that variable itself
    is_from_environment = settings.resolved("kubeconfig").origin is Origin.ENVIRONMENT
    kubeconfig = Path(path).expanduser() if path and not is_from_environment else None
    return Access(kubeconfig, settings.text("context"))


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
        """Return the words of a positional argument."""
        return self.arguments.get(argument, ())

    def word(self, argument: str) -> str:
        """Return the first word of a positional argument; "" if it was not given."""
        return next(iter(self.words(argument)), "")

    @property
    def wide(self) -> bool:
        """Whether tables show all columns (``--output wide``)."""
        return self.settings.text("output") == "wide"

    def has_triage(self, request: ClusterRequest) -> bool:
        """Return whether the cluster's engine supports triage."""
        engine = self.execution.plugins.engine(request.cluster.engine)
        return isinstance(engine.info.capability(Capability.TRIAGE), Supported)

    def environment(self) -> dict[str, str]:
        """Return this process's environment without secrets, for a program that the user has configured."""
        secrets = secret_variables(self.execution.plugins)
        return {name: value for name, value in os.environ.items() if name not in secrets}

    @property
    def access(self) -> Access:
        """How to reach the API server."""
        return _access(self.settings)

    @property
    def without_kubernetes(self) -> bool:
        """Whether this machine has no Kubernetes, and no setting asks for it."""
        values = {resolved.setting.name: resolved.value for resolved in self.settings.all()}
        if self.execution.world.has_kubernetes() or any(map(values.get, _OF_KUBERNETES)):
            return False
        engine = self.execution.plugins.engines.get(str(values.get("engine")))
        is_repository_in_kubernetes = str(values.get("backups_path")).startswith("kubernetes:")
        # An engine that does not support --via works only in Kubernetes.
        return (engine is None or engine.info.via) and not is_repository_in_kubernetes

    def warn_of_unread_file(self) -> None:
        """Warn if this user may not read the configuration file, which explains why settings are missing."""
        if path := self.settings.file.unread:
            text = (
                f"this user may not read the configuration file {path}; to use it, run the command with sudo"
            )
            self.execution.warn("config.unreadable", text)

    @property
    def via(self) -> HostRef | None:
        """The host that ``--via`` leads to; None when the run goes through Kubernetes.

        Without ``--via``, it is this machine if the engine's options say that the cluster is reached locally.
        """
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
        """The given namespace, else the namespace of the kubeconfig's context, else the host's name."""
        settings = self.settings
        given = settings.text("namespace") if "namespace" in settings else ""
        if given or "kubeconfig" not in settings:
            return given
        via = self.via
        if not (via and via.prefix):
            namespace = self.execution.world.namespace_of(self.access)
            if namespace:
                self.execution.recorder.detail(
                    f"namespace = {namespace}   (from the context of the kubeconfig)"
                )
                return namespace
        return host_name(via.prefix, platform.node()) if via else ""

    def cluster(self) -> ClusterRequest:
        """Build the request for the cluster that the settings select. Raises InvalidInput."""
        settings = self.settings
        plugins = self.execution.plugins
        engine = settings.text("engine")
        if not engine:
            installed = ", ".join(sorted(plugins.engines)) or f"none; {INSTALL_AN_ENGINE}"
            raise SettingMissing(
                f"--engine is required; installed: {installed}",
                hint="give --engine (-e) or HASTEWARD_ENGINE",
                code="setting.missing",
            ).named("engine")
        self._refuse_ignored(plugins.engine(engine).info)
        namespace = self.namespace or settings.required("namespace")
        for resolved in settings.all():
            if resolved.setting.engine and resolved.setting.secret and resolved.value:
                self.execution.recorder.hide(str(resolved.value))
        seconds = {key: settings.seconds(setting) for key, setting in _TUNING if setting in settings}
        sessions = settings.integer("restore_sessions") if "restore_sessions" in settings else None
        return ClusterRequest(
            ClusterRef(engine, namespace, settings.required("cluster")),
            access=self.access,
            via=self.via,
            options=settings.options(),
            tuning=Tuning(**seconds, parallel=sessions or 0),
            flags=self._flags((), for_any_command=True),
            time_zone=self.time_zone,
            own_paths=self._own_paths() if self.via else (),
        )

    def selected_cluster(self) -> ClusterRequest:
        """Build the cluster's request with its own databases, so that others on its server are left alone.

        ``--exclude-database`` adds to the configured exclusions, and ``--database`` alone cancels them.
        """
        databases = self.typed("database") or self.settings.items("database")
        excluded = self.settings.items("exclude_database")
        if self.typed("exclude_database"):
            excluded += self._configured("exclude_database")
        elif self.typed("database"):
            excluded = ()
        return replace(self.cluster(), selection=Selection(databases, excluded))

    def configured_selection(self) -> Selection:
        """Return the databases that the configuration file selects for the cluster, ignoring any flags."""
        return Selection(self._configured("database"), self._configured("exclude_database"))

    def _configured(self, name: str) -> tuple[str, ...]:
        """Return the configured value of a list setting, even if a flag has overridden it."""
        resolved = self.settings.resolved(name)
        value = resolved.overridden if resolved.origin is Origin.FLAG else resolved.value
        return value if isinstance(value, tuple) else ()

    def _own_paths(self) -> tuple[str, ...]:
        """Return the paths that hasteward itself needs, which a restore of files must not replace.

        These are the configuration file and the paths in all settings, even in tables that this run ignores.
        """
        file = self.settings.file
        resolved = (*self.settings.all(), *self.settings.of_repository.all())
        given = ((item.setting.name, item.value) for item in resolved)
        settings = (*given, *file.values.items(), *file.options.items(), *file.tables.items())
        return (str(file.path or ""), *paths_in_settings(settings))

    def _refuse_ignored(self, info: EngineInfo) -> None:
        """Raise InvalidInput if a flag or a table sets something that the engine would ignore.

        A value from the environment or the top of the file is allowed, because it may be for another engine.
        """
        for given in self.settings.all():
            if given.setting.name in info.ignores and given.origin.is_particular:
                raise InvalidInput(
                    f"{given.place} has no meaning for engine {info.name}",
                    hint="omit it",
                    code="option.ignored",
                )

    def flags(self, *also: str) -> tuple[str, ...]:
        """Return the flags that a suggested command needs to reach the same cluster, without secrets.

        `also` names further settings to repeat.
        """
        return self._flags(also, for_any_command=False)

    def _flags(self, also: tuple[str, ...], *, for_any_command: bool) -> tuple[str, ...]:
        """Return the flags that a suggested command needs to reach the same cluster, without secrets.

        `also` names further settings. `for_any_command` leaves out options that only one command accepts.
        """
        words = []
        for given in with_secrets_in_table(self.settings):
            setting = given.setting
            if for_any_command and len(setting.verbs) == 1:
                continue  # other commands would reject it
            is_wanted = setting.engine or setting.name in {*_CLUSTER_ACCESS, *also}
            if is_wanted and given.origin.is_particular and setting.has_flag and not setting.secret:
                words += suggested_flags(given, self.settings)
        return tuple(words)

    def selection(self) -> Selection:
        """Return the databases and the exclusions that the settings select, without duplicates."""

        def unique(name: str) -> tuple[str, ...]:
            return tuple(dict.fromkeys(self.settings.items(name)))

        return Selection(unique("database"), unique("exclude_database"), unique("exclude_table_data"))

    def typed(self, name: str) -> tuple[str, ...]:
        """Return the values of a list or text setting if a flag gave them, otherwise nothing.

        An empty value would select everything and is usually an unset shell variable, so it raises
        InvalidInput.
        """
        given = self.settings.resolved(name)
        if given.origin is not Origin.FLAG:
            return ()
        values = given.value if isinstance(given.value, tuple) else (str(given.value),)
        if not all(values):
            raise InvalidInput(f"{given.place} is empty", code="setting.invalid")
        return tuple(dict.fromkeys(values))

    def moment(self, name: str) -> datetime:
        """Parse the setting `name` as a time in the past, in the run's time zone."""
        from hasteward.domain.moment import parse_moment
        from hasteward.domain.zone import zone_by_name

        flag = self.settings.resolved(name).setting.flag
        now = self.execution.clock.now()
        return parse_moment(self.settings.text(name), now, zone_by_name(self.time_zone), flag)

    def listed_namespace(self) -> str:
        """Return the namespace to list; "" means all namespaces."""
        settings = self.settings
        if not settings.flag("all_namespaces"):
            return settings.text("namespace")
        if settings.resolved("namespace").origin is Origin.FLAG:
            raise InvalidInput(
                "--namespace and --all-namespaces exclude each other",
                hint="leave one of them out",
                code="setting.conflict",
            )
        return ""

    def engine_options(self) -> dict[str, dict[str, Value]]:
        """Return the values of all engines' options, for a command that has no flags for them."""
        if self.options is not None:
            return {engine: dict(values) for engine, values in self.options.items()}
        by_engine = {}
        for engine, settings in engine_settings(self.execution.plugins.options).items():
            by_engine[engine] = without_flags(settings, os.environ, self.settings.file)
            for setting in settings:
                value = by_engine[engine][setting.name]
                if setting.secret and value:
                    self.execution.recorder.hide(str(value))
        return by_engine

    def repository(self) -> RepositoryRequest:
        """Build the request for the repository that the settings select. Raises InvalidInput."""
        settings = self.settings.of_repository
        location = settings.required("backups_path")
        refuse_masked(settings)
        access = _access(settings)
        lookup = self.lookup(location)
        if lookup is None:
            request = RepositoryRequest(location, self._password(), self._credentials(), access=access)
        else:
            request = self._plugin_repository(lookup, access)
        flags = []
        for given in settings.all():
            if given.origin is Origin.FLAG and given.setting.name in _REPOSITORY_ACCESS:
                flags += shown_flags(given)
        backups_path = settings.resolved("backups_path")
        return replace(
            request,
            table=backups_path.table if backups_path.origin is Origin.TABLE else "",
            flags=tuple(flags),
            options=_restic_options(settings, request.options),
            require_mount=settings.flag("require_mount"),
            stall_seconds=settings.seconds("stall_timeout"),
            retry_lock=settings.seconds("retry_lock") if settings.text("retry_lock") else None,
        )

    def lookup(self, location: str) -> Lookup | None:
        """Return the plugin's resolver for a location like ``kubernetes:NAME``; None for a path or a URL."""
        from hasteward.adapters.location import backend_of

        if not re.match(r"[a-z][a-z0-9+.-]*:", location) or backend_of(location):
            return None
        plugins = self.execution.plugins
        if location.startswith("kubernetes:") and plugins.is_missing("policies"):
            # refused only when it is looked up, because many commands never open their repository
            return cast("Lookup", lambda *_: plugins.require("policies", f"the repository {location}"))
        for plugin in plugins.loaded:
            if lookup := plugin.repository(location):
                return lookup
        return None

    def _plugin_repository(self, lookup: Lookup, access: Access) -> RepositoryRequest:
        """Look up a plugin's repository. Flags and tables override its password and credentials."""
        request = lookup(self.execution.kubernetes(access), access)
        settings = self.settings.of_repository
        given = {item.setting.name for item in settings.all() if item.origin.is_particular and item.value}
        if given.intersection(password.WAYS):
            request = replace(request, password=self._password())
        if given.intersection(password.CREDENTIALS):
            request = replace(request, credentials=self._credentials())
        return request

    def _credentials(self) -> Mapping[str, str] | None:
        """Return the backend's variables from the configured file or command; None if neither is set."""
        settings = self.settings.of_repository
        source = password.highest_priority(settings, password.CREDENTIALS)
        if source is None:
            return None
        if source.setting.name == password.CREDENTIALS_COMMAND:
            from hasteward.cli.credentials import CommandCredentials

            return CommandCredentials(settings.items(source.setting.name), source.place, self.environment())
        name = str(source.value)
        if Path(name).is_file() and others_may_read(Path(name).stat().st_mode):
            text = f"group or others may read the credentials in {name}; chmod 600 {name}"
            self.execution.warn("credentials.mode", text)
        return variables.read(name, source.place)

    def _password(self) -> Password:
        """Return where the repository's password comes from, without reading it. Warn if it is in a flag."""
        settings = self.settings.of_repository
        source = password.password_source(settings)
        name = source.setting.name
        value = settings.text(name)
        place = source.place
        if name == password.FILE:
            return PasswordFile(value, place)
        if name == password.COMMAND:
            argv = settings.items(password.COMMAND)
            return PasswordCommand(argv, place, self.environment())
        if name == password.SECRET:
            return PasswordSecret(value, place)
        self.execution.recorder.hide(value.strip())
        if source.origin is Origin.FLAG:
            text = "the password was given as a flag, which other users of this machine can read"
            self.execution.warn("password.argv", f"{text}; use --restic-password-file")
        return PasswordText(value, place)
