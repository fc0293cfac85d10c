"""Give this machine the configuration of another host.

Whoever can write to the repository can write that configuration. So nothing in it runs before the person has
seen its commands and agreed.
"""

from __future__ import annotations

import platform
import re
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.adapters.restic.location import canonical
from hasteward.builtin.hosts.first_config.file import Document, literal, sections, toml_of
from hasteward.builtin.hosts.first_config.former import former_config
from hasteward.cli.catalog import Catalog
from hasteward.config import password
from hasteward.config.file import TABLES
from hasteward.config.resolve import HIDDEN
from hasteward.config.saved import ADDRESSES, JOB_KEYS
from hasteward.config.setting import Kind, KnownSettings, engine_settings
from hasteward.domain.command_secrets import masked_text, masked_words, secrets_in
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.prefix import host_name, is_this_machine
from hasteward.domain.saved import without_passwords

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.hosts.first_config.hosts import BackedUpHost
    from hasteward.domain.option import Value
    from hasteward.ports.repository import Repository

#: besides commands and addresses, these decide what runs and where data goes
_RUNNING = {"via", "restic_option", "programs", "scratch_image", "scratch_setting", "as_superuser"}
_SENDING = {"kubeconfig", "backups_path", "credentials_file", "to"}
#: a password in a URL, unless it has characters with which it could hide a command
_PLAIN_PASSWORD = re.compile(r"(://[^/@\s:]*):[\w%.,:~+=!*^#?/@-]*@")
#: in the URLs of other services, the place of the host can hold a token
_SERVER = re.compile(r"((?:http|json|form|xml|mailto)s?://)(?:[^/?#]*@)?([\w.-]+(?::\d+)?)(/[^?@]*)?(\?.*)?")
_PLAIN_SECRET = re.compile(r"[\w%.,:~+=!^#@-]+")
_OPENING = (password.WAYS, password.CREDENTIALS)


class Recovery:
    """`values` are the settings by which this machine has opened the repository."""

    def __init__(
        self,
        run: Execution,
        repository: Repository,
        host: BackedUpHost,
        values: Mapping[str, Value],
        *,
        mail: str,
        gone: bool,
    ) -> None:
        self.run, self.host, self._values, self.gone = run, host.name, values, gone
        options = [option for own in engine_settings(run.plugins.options).values() for option in own]
        self.known = KnownSettings([*Catalog(lambda: run.plugins).file_settings(), *options])
        self.namespace = host_name((), platform.node()) or "localhost"
        self.former = former_config(run, repository, host, self.known)
        self.document = self.former.document
        if mail:
            self.document["notify"] = [mail]
        self._drop_unknown()
        self._drop_hidden()
        #: the value of --backups-path for the restores; "" if they find the repository without it
        self.repository = ""
        if gone:
            self._take_over()
        else:
            self._make_copy()

    def _drop_unknown(self) -> None:
        """They would make the whole file invalid."""
        for where, values in sections(self.document):
            for key in values.keys() - {*self.known, *(JOB_KEYS if where else TABLES)}:
                self.former.notes.append(f"{key_in(key, where)} is left out: no plugin here has that setting")
                del values[key]

    def _drop_hidden(self) -> None:
        """Our output hides what looks like a password, so nobody could agree to a command in its place."""
        for _, values in sections(self.document):
            for key in values.keys() - {*TABLES, *ADDRESSES, "backups_path"}:
                if values[key] is None:
                    continue
                text = _PLAIN_PASSWORD.sub(rf"\1:{HIDDEN}@", literal(values[key]))
                if without_passwords(text) != text:
                    values[key] = None

    def _take_over(self) -> None:
        top, location = self.document, str(self._values["backups_path"])
        places = {**top.get("repositories", {}), "": top}
        same = (
            name
            for name, place in places.items()
            if place.get("backups_path") and canonical(place["backups_path"]) == canonical(location)
        )
        name = next(same, self.former.repository)
        place = places.get(name, {})
        if "require_mount" not in self._values and place.get("backups_path") != location:
            place.pop("require_mount", None)
        for ways in _OPENING:
            if given := {key: value for key, value in self._values.items() if key in ways}:
                # a table without a password of its own shares that at the top
                shared = ways is password.WAYS and place.keys().isdisjoint(ways)
                for key in ways:
                    (top if shared else place).pop(key, None)
                (top if shared else place).update(given)
        place |= {key: value for key, value in self._values.items() if key not in password.SOURCES}
        if name != "":
            self.repository = name or location
        if len(namespaces := self._namespaces()) == 1 and "containers" in top:
            top["namespace"] = namespaces.pop()  # containers have no table to hold it
        if not any(job.get("command", name) == "prune" for name, job in top["jobs"].items()):
            self.former.notes.append("no job removes old backups until you add a [jobs.prune]")

    def _namespaces(self) -> set[str]:
        of_backups = {backup.cluster.namespace for backup in self.former.backups.values()}
        return of_backups | {table.get("namespace", "") for table in self.former.tables.values()}

    def _make_copy(self) -> None:
        """Only the way to this machine's own data. Jobs, hooks and pings would act in the name of the
        host.
        """
        namespace = self.namespace + "-copy" * (self.namespace in self._namespaces())

        def leading_there(values: Document) -> Document:
            return {
                key: value
                for key, value in values.items()
                if key in {"engine", "cluster", "via"} or (key in self.known and self.known[key].engine)
            }

        self.document = {**leading_there(self.document), **self._values, "namespace": namespace}
        self.document.pop("cluster", None)
        if "containers" in self.former.document and self.is_here(""):
            self.document["containers"] = self.former.document["containers"]
        self.document["clusters"] = {
            name: leading_there(table) for name, table in self.former.tables.items() if self.is_here(name)
        }

    def is_here(self, name: str) -> bool:
        """Whether the cluster's settings surely lead to this machine. Without a table it is a container."""
        top = self.former.document
        if name not in self.former.tables:
            return is_this_machine([*words_of(top.get("containers") or HIDDEN), "exec", "container"])
        values = top | self.former.tables[name]
        engine = self.run.plugins.engines.get(str(values.get("engine")).lower())
        if engine is None or (engine.info.remote and engine.info.remote(values)):
            return False
        if "via" not in values:
            return bool(engine.info.local and engine.info.local(values))
        return values["via"] is not None and is_this_machine(words_of(values["via"]))

    def text(self, *, shown: bool = False) -> str:
        """The file. If it is to be `shown`, without addresses and passwords."""
        text = toml_of(self.document, _shown if shown else lambda _key, value: value)
        head = "The configuration" if self.gone else "A copy of the data"
        text = f"# {head} of {literal(self.host)}, from its backups.\n{text}"
        return without_passwords(text) if shown else text

    def plan(self, file: Path, aside: Path | None) -> Plan:
        """`aside` is where a file that exists is kept."""
        steps = [f"keep the present {file} as {aside.name}"] if aside else []
        steps.append(f"write {file}, {'with the jobs of that host' if self.gone else 'without jobs'}")
        # the options of an engine can name a server, and the file that is sent to it as a password
        here = [table for name, table in self.document["clusters"].items() if self.is_here(name)]
        powerful = [
            f"{key_in(key, where)} ({literal(_shown(key, value))})"
            for where, values in sections(self.document)
            for key, value in values.items()
            if value and value != self._values.get(key) and key in self.known
            if key in _RUNNING | _SENDING | ADDRESSES
            or self.known[key].kind is Kind.COMMAND
            or (self.known[key].engine and values not in here)
        ]
        host, backups = self.host, self.former.backups
        effect = (
            f"{host} is gone: after the restores its events, jobs and subscriptions run here"
            if self.gone
            else f"events, jobs and subscriptions stay off; if {host} is lost, add --original-is-gone"
        )
        return Plan(
            f"take the place of {host}" if self.gone else f"prepare a copy of {host}",
            tuple(Step(text, Reversal.REVERSIBLE) for text in steps),
            (f"the configuration of {host}", *map(without_passwords, powerful)),
            (*(f"{name}: {backup.about}" for name, backup in backups.items()), *self.former.notes, effect),
            about=(str(file), self.text()),
            verb="adopts",
        )


def key_in(key: str, where: str) -> str:
    """A key with the heading of its table, for messages."""
    return f"{key} of {where}" if where else key


def words_of(command: str | list[str]) -> list[str]:
    """The file has a command as one text, or as its words."""
    return shlex.split(command) if isinstance(command, str) else command


def _shown(key: str, value: Value) -> Value:
    """Of an address only where it leads: a token can be in any other part."""
    if key not in ADDRESSES or not value:
        return _without_plain_secrets(value)
    if isinstance(value, list | tuple):
        return tuple(str(_shown(key, address)) for address in value)
    if server := _SERVER.fullmatch(str(value)):
        return f"{server[1]}{server[2]}/{HIDDEN}"
    return f"{''.join(str(value).partition('://')[:2])}{HIDDEN}" if "://" in str(value) else HIDDEN


def _without_plain_secrets(value: Value) -> Value:
    """Mask the passwords in a command, unless the mask could hide what it runs: the person agrees to that."""
    if not isinstance(value, str | list | tuple) or "|" in str(value):
        return value
    secrets = secrets_in(value)
    if not secrets or not all(map(_PLAIN_SECRET.fullmatch, secrets)):
        return value
    return masked_text(value) if isinstance(value, str) else masked_words(value)
