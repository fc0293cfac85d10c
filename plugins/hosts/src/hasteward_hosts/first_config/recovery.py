"""Give this machine the configuration of another host.

Whoever can write to the repository can write that configuration. So nothing in it runs before the person has
seen its commands and agreed.
"""

from __future__ import annotations

import platform
import re
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.adapters.location import canonical
from hasteward.cli.catalog import Catalog
from hasteward.config import password
from hasteward.config.file import TABLES
from hasteward.config.redaction import ADDRESSES, JOB_KEYS
from hasteward.config.resolve import HIDDEN
from hasteward.config.setting import Kind, KnownSettings, engine_settings
from hasteward.domain.hosts.command_secrets import masked_text, masked_words, secrets_in
from hasteward.domain.hosts.prefix import host_name, is_this_machine
from hasteward.domain.plan import GivenUp, Plan, Reversal, Step
from hasteward.domain.text import without_passwords
from hasteward_hosts.first_config.file import Document, sections, toml_of, toml_value
from hasteward_hosts.first_config.former_config import former_config

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import RepositoryRequest
    from hasteward_hosts.first_config.hosts import BackedUpHost

#: besides commands and addresses, these decide what runs and where data goes
_KEYS_THAT_RUN = {"via", "restic_option", "programs", "scratch_image", "scratch_setting", "as_superuser"}
_KEYS_THAT_SEND = {"kubeconfig", "backups_path", "credentials_file", "to"}
#: a password in a URL, unless it has characters with which it could hide a command
_PLAIN_PASSWORD = re.compile(r"(://[^/@\s:]*):[\w%.,:~+=!*^#?/@-]*@")
#: in the URLs of other services, the place of the host can hold a token
_SERVER = re.compile(r"((?:http|json|form|xml|mailto)s?://)(?:[^/?#]*@)?([\w.-]+(?::\d+)?)(/[^?@]*)?(\?.*)?")
_PLAIN_SECRET = re.compile(r"[\w%.,:~+=!^#@-]+")
_ACCESS_SETTINGS = (password.WAYS, password.CREDENTIALS)


class Recovery:
    """Another host's configuration, adapted to this machine.

    If the host is `gone`, this machine takes its place; otherwise it becomes a copy without jobs.
    """

    def __init__(
        self,
        run: Execution,
        repository: Repository,
        host: BackedUpHost,
        values: Mapping[str, Value],
        *,
        source: RepositoryRequest,
        notify: Sequence[str],
        gone: bool,
    ) -> None:
        """Read the host's configuration from its backups, and adapt it in memory. Nothing is written.

        `values` are the settings with which this machine has opened the repository, as `source`. `notify`,
        unless it is empty, replaces the host's.
        """
        self.run = run
        self.source = source
        self.opened = repository
        self.host = host.name
        self._values = values
        self.gone = gone
        self.known = known_settings(run)
        self.namespace = host_name((), platform.node()) or "localhost"
        self.former = former_config(run, repository, host, self.known)
        self.document = self.former.document
        if notify:
            self.document["notify"] = list(notify)
        self._drop_unknown()
        self._drop_hidden()
        #: the value of --backups-path for the restores; "" if they find the repository without it
        self.repository = ""
        if gone:
            self._take_over()
        else:
            self._make_copy()

    @property
    def is_silent(self) -> bool:
        """Whether this machine gets jobs, and nobody would be told of their failures."""
        return self.gone and "notify" in self.known and not self.document.get("notify")

    def _drop_unknown(self) -> None:
        """Remove the settings that no plugin here knows, because they would make the whole file invalid."""
        for where, values in sections(self.document):
            for key in values.keys() - {*self.known, *(JOB_KEYS if where else TABLES)}:
                self.former.notes.append(f"{key_in(key, where)} is left out: no plugin here has that setting")
                del values[key]

    def _drop_hidden(self) -> None:
        """Drop each value that the user could not review in full, by setting it to None ("not saved").

        Our output masks passwords in URLs. A forged configuration could hide a command in the masked part,
        and the user would approve it unseen. Only passwords of harmless characters are allowed there.
        """
        for _, values in sections(self.document):
            for key in values.keys() - {*TABLES, *ADDRESSES, "backups_path"}:
                if values[key] is None:
                    continue
                text = _PLAIN_PASSWORD.sub(rf"\1:{HIDDEN}@", toml_value(values[key]))
                if without_passwords(text) != text:
                    values[key] = None

    def _take_over(self) -> None:
        """Keep the host's whole configuration, but open its repository as this machine has opened it."""
        top = self.document
        location = str(self._values["backups_path"])
        # Find the table that describes the opened repository. The name "" stands for the top of the file.
        tables = {**top.get("repositories", {}), "": top}
        name = self.former.repository
        for candidate, values in tables.items():
            if values.get("backups_path") and canonical(values["backups_path"]) == canonical(location):
                name = candidate
                break
        self._update_repository(tables.get(name, {}), location)
        if name != "":
            # it is not the default repository, so the restore commands must name it
            self.repository = name or location
        namespaces = self._namespaces()
        if len(namespaces) == 1 and "containers" in top:
            top["namespace"] = namespaces.pop()  # containers have no table to hold it
        if not any(job.get("command", job_name) == "prune" for job_name, job in top["jobs"].items()):
            self.former.notes.append("no job removes old backups until you add a [jobs.prune]")

    def _update_repository(self, table: Document, location: str) -> None:
        """Replace the location, password and credentials in a repository's table with this machine's."""
        if "require_mount" not in self._values and table.get("backups_path") != location:
            # that requirement was about the old location
            table.pop("require_mount", None)
        # Each group lists the ways to give the password, or the credentials. Ours replaces all of its group.
        for alternatives in _ACCESS_SETTINGS:
            given = {key: value for key, value in self._values.items() if key in alternatives}
            if not given:
                continue
            # a table without a password of its own shares the password at the top of the file
            is_shared = alternatives is password.WAYS and table.keys().isdisjoint(alternatives)
            target = self.document if is_shared else table
            for key in alternatives:
                target.pop(key, None)
            target.update(given)
        table.update({key: value for key, value in self._values.items() if key not in password.SOURCES})

    def _namespaces(self) -> set[str]:
        """Return the namespaces that the other host's backups and cluster tables use."""
        of_backups = {backup.cluster.namespace for backup in self.former.backups.values()}
        return of_backups | {table.get("namespace", "") for table in self.former.tables.values()}

    def _make_copy(self) -> None:
        """Reduce the configuration to the repository and the local clusters, in a namespace of their own.

        Jobs, hooks and pings are dropped, because they would act in the name of the other host.
        """
        namespace = self.namespace
        if namespace in self._namespaces():
            namespace += "-copy"
        self.document = {**self._connection_settings(self.document), **self._values, "namespace": namespace}
        self.document.pop("cluster", None)
        if "containers" in self.former.document and self.is_here(""):
            self.document["containers"] = self.former.document["containers"]
        self.document["clusters"] = {
            name: self._connection_settings(table)
            for name, table in self.former.tables.items()
            if self.is_here(name)
        }

    def _connection_settings(self, values: Document) -> Document:
        """Return only the settings that lead to a cluster's data: engine, name, prefix and engine options."""
        return {
            key: value
            for key, value in values.items()
            if key in {"engine", "cluster", "via"} or (key in self.known and self.known[key].engine)
        }

    def is_here(self, name: str) -> bool:
        """Whether the settings of the cluster `name` surely lead to this machine, and not to a remote server.

        A name without a ``[clusters.NAME]`` table, including "", is taken for a container.
        """
        top = self.former.document
        if name not in self.former.tables:
            # test a sample prefix such as ``docker exec container``; an unknown program never passes
            return is_this_machine([*words_of(top.get("containers") or HIDDEN), "exec", "container"])
        values = top | self.former.tables[name]
        engine = self.run.plugins.engines.get(str(values.get("engine")).lower())
        if engine is None or (engine.info.remote and engine.info.remote(values)):
            return False
        if "via" not in values:
            return bool(engine.info.local and engine.info.local(values))
        return values["via"] is not None and is_this_machine(words_of(values["via"]))

    def text(self, *, shown: bool = False) -> str:
        """Return the new configuration file. If it is to be `shown`, addresses and passwords are masked."""
        text = toml_of(self.document, _masked if shown else lambda _key, value: value)
        head = "The configuration" if self.gone else "A copy of the data"
        text = f"# {head} of {toml_value(self.host)}, from its backups.\n{text}"
        return without_passwords(text) if shown else text

    def _settings_to_review(self) -> list[GivenUp]:
        """Describe each adopted setting that can run a program or send data away, for the user to confirm."""
        local_tables = [table for name, table in self.document["clusters"].items() if self.is_here(name)]
        descriptions = []
        for where, values in sections(self.document):
            for key, value in values.items():
                if not value or value == self._values.get(key) or key not in self.known:
                    continue
                setting = self.known[key]
                runs_or_sends = (
                    key in _KEYS_THAT_RUN | _KEYS_THAT_SEND | ADDRESSES or setting.kind is Kind.COMMAND
                )
                # the options of an engine can name a server, and the file that is sent to it as a password
                if runs_or_sends or (setting.engine and values not in local_tables):
                    shown = without_passwords(toml_value(_masked(key, value)))
                    descriptions.append(GivenUp(without_passwords(key_in(key, where)), shown))
        return descriptions

    def plan(self, file: Path, aside: Path | None) -> Plan:
        """Return the plan that the user confirms before `file` is written.

        It lists the adopted settings that can run programs or send data away. `aside` is where the existing
        file is kept, or None if there is nothing to keep.
        """
        steps = [f"keep the present {file} as {aside.name}"] if aside else []
        steps.append(f"write {file}, {'with the jobs of that host' if self.gone else 'without jobs'}")
        to_review = self._settings_to_review()
        host = self.host
        backups = self.former.backups
        effect = (
            f"no other machine is {host} any more: its events, jobs and subscriptions run here"
            if self.gone
            else f"events, jobs and subscriptions stay off; if {host} is lost, add --original-is-gone"
        )
        return Plan(
            f"take the place of {host}" if self.gone else f"prepare a copy of {host}",
            tuple(Step(text, Reversal.REVERSIBLE) for text in steps),
            (GivenUp(f"the configuration of {host}"), *to_review),
            (*(f"{name}: {backup.about}" for name, backup in backups.items()), *self.former.notes, effect),
            about=(str(file), self.text()),
            verb="adopts",
        )


def known_settings(run: Execution) -> KnownSettings:
    """Return all settings that a configuration file may have in this installation."""
    options = [option for own in engine_settings(run.plugins.options).values() for option in own]
    return KnownSettings([*Catalog(lambda: run.plugins).file_settings(), *options])


def key_in(key: str, where: str) -> str:
    """Return a key with the heading of its table, for messages."""
    return f"{key} of {where}" if where else key


def words_of(command: str | list[str]) -> list[str]:
    """Return the words of a command, which the file may give as one string or as a list."""
    return shlex.split(command) if isinstance(command, str) else command


def _masked(key: str, value: Value) -> Value:
    """Return a value with its secrets masked, for display.

    An address shows at most its scheme and server, because a token can be in any other part.
    """
    if key not in ADDRESSES or not value:
        return _without_plain_secrets(value)
    if isinstance(value, list | tuple):
        return tuple(str(_masked(key, address)) for address in value)
    if server := _SERVER.fullmatch(str(value)):
        return f"{server[1]}{server[2]}/{HIDDEN}"
    scheme, separator, _ = str(value).partition("://")
    return f"{scheme}{separator}{HIDDEN}" if separator else HIDDEN


def _without_plain_secrets(value: Value) -> Value:
    """Mask the passwords in a command, unless the mask could hide code that the user is asked to approve.

    So a command stays unmasked if it has a pipe, or if a password has characters such as ``$`` or ``;``.
    """
    if not isinstance(value, str | list | tuple) or "|" in str(value):
        return value
    secrets = secrets_in(value)
    if not secrets or not all(map(_PLAIN_SECRET.fullmatch, secrets)):
        return value
    return masked_text(value) if isinstance(value, str) else masked_words(value)
