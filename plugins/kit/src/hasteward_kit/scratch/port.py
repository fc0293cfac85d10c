"""The scratch server of ``hasteward verify``: where it runs, and what an engine provides for it."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from hasteward.ports.context import DumpProof, DumpSink, RestoreOutcome, RestoreSource
from hasteward_kit.domain.inventory import DumpObject


@dataclass(frozen=True, slots=True)
class DrillOptions:
    """The options that say where and how the scratch server runs.

    With `programs`, a folder of the server's programs, it runs on this machine. Otherwise it runs in a pod in
    `namespace`, with `image` (default: the cluster's image), and its data on a volume of `storage_class`
    (default: the default class). `user` is the uid that the pod runs as (default: the uid of the cluster's
    pods). `pull_secrets` are Secrets in `namespace` for the image.

    `as_superuser` is as in `RestoreOptions`. `settings` are the user's settings for the server, as pairs of
    name and value. They override what the manifest recorded of the source.
    """

    namespace: str = ""
    image: str = ""
    storage_class: str = ""
    programs: str = ""
    as_superuser: bool = False
    settings: tuple[tuple[str, str], ...] = ()
    user: int | None = None
    pull_secrets: tuple[str, ...] = ()


class Inventory(Protocol):
    """Reads a dump while it is written, and records what it contains.

    Core compares the inventories of the stored dump and of the scratch server's dump.
    """

    def begin(self, kind: str, name: str) -> None:
        """Begin a new section: the next bytes belong to `kind`:`name`."""

    def write(self, data: bytes | memoryview) -> None:
        """Read the next bytes; `data` is valid until this returns."""

    def things(self) -> Mapping[str, DumpObject]:
        """Return the dump's objects, keyed by names that people recognise, with database and table."""


class ScratchServer(Protocol):
    """An empty, isolated server."""

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Load everything that the snapshot holds, as the hook `restore` would.

        An error means that the backup could not be tried, and its hint SHOULD say what to provide. Only if
        the content is at fault, so that no server would load it, raise Unproven with the code
        ``verify.unloadable``: that is a verdict. So is an error with the code `OBJECT_FAILED`.
        """

    def dump(self, sink: DumpSink) -> DumpProof | None:
        """Dump the server, as the hook `dump` would.

        Return None if reading the content needs a key that was not provided. Whatever can be compared without
        the key is written all the same.
        """

    def inventory(self) -> Inventory | None:
        """Return a new, empty inventory, or None if the engine cannot compare.

        An inventory MUST ignore differences that the database's own tools cause between a dump and a dump of
        its restore. With None, `dump` is not called, and the result is "loads, but was not compared".
        """


@runtime_checkable
class Rewording(Protocol):
    """A `ScratchServer` that may word a definition differently once it has read it. Optional."""

    def reworded(self, stored: Inventory, restored: Inventory) -> Collection[str]:
        """Return the names of the objects whose definitions differ in text, but mean the same to the server.

        This is called after `dump`, and only if the inventories differ. The result MUST NOT name rows.
        It MAY name an account that no scratch server could create, if `restore` has warned of it.
        """
