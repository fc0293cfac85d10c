"""The file that has the journal of a repair on a host.

It lies on the machine that runs hasteward::

    {"cluster": "ENGINE/NAMESPACE/NAME", "via": [WORD, ...], "machine": NAME,
     "journal": TEXT, "held": TEXT, "resumedBy": RUN}

``via`` is the command prefix, with ``***`` for passwords. The last three keys are a `JournalContent`.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.hosts.command_secrets import masked_line
from hasteward.domain.hosts.prefix import ssh_destination
from hasteward.domain.suggestion import Hint, ShellCommand, Suggestion
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef
from hasteward.ports.site import JournalContent
from hasteward_via.journal_files import JournalFiles


@dataclass(frozen=True, slots=True)
class _Route:
    """How a run reaches its server: from which machine, and through which masked prefix."""

    machine: str
    prefix: tuple[str, ...]

    @classmethod
    def of(cls, context: EngineContext) -> _Route:
        return cls(context.run.host, (context.via or HostRef()).shown_prefix)


class FileStore:
    """Implements `hasteward.ports.site.JournalStore`."""

    kind = "file"

    def __init__(self, files: JournalFiles, cluster: ClusterRef) -> None:
        self._files = files
        self._cluster = cluster
        digest = hashlib.sha256(str(cluster).encode()).hexdigest()
        self._file = f"{cluster.name[:63]}-{digest[:16]}.json"
        self.name = files.path(self._file)
        self.show_command = ShellCommand("cat", self.name)
        self.removal_advice = Hint(
            "only if that server is gone, or you have put it right by hand: ", ShellCommand("rm", self.name)
        )
        #: the file as it was last read or written, and later writes that may or may not have been stored
        self._ours: list[bytes] = []

    def read(self, context: EngineContext) -> JournalContent | None:
        """Return the journal, or None if there is none. Raises Refused if it may be another server's."""
        stored = self._files.read(self._file)
        self._ours = [] if stored is None else [stored]
        if stored is None:
            return None
        try:
            route, content = _decode(stored)
        except ValueError:
            return JournalContent("")  # core refuses a journal without a document as unreadable
        self._require_route(context, route)
        return content

    def create(self, context: EngineContext, content: JournalContent) -> None:
        """Create the file."""
        encoded = self._encode(context, content)
        self._files.write(self._file, encoded, expected=[None])
        self._ours = [encoded]

    def replace(self, context: EngineContext, content: JournalContent) -> None:
        """Replace the file, unless another run has changed or deleted it since it was read."""
        encoded = self._encode(context, content)
        expected = list(self._ours)
        self._ours.append(encoded)  # Ctrl-C may hide that the write has succeeded
        self._files.write(self._file, encoded, expected=expected)
        self._ours = [encoded]

    def remove(self, context: EngineContext) -> None:
        """Delete the file."""
        del context
        self._files.remove(self._file)

    def _require_route(self, context: EngineContext, recorded: _Route) -> None:
        """Raise Refused unless this run reaches the cluster as the journal's run did.

        A name does not identify a server. Without this check, the steps that were planned for one server
        could overwrite a member of another. Machines may share a home, and only ssh leads from each of them
        to the same server.
        """
        current = _Route.of(context)
        verb = "undo" if context.run.command == "undo" else "repair"
        command = Suggestion(verb, self._cluster.flags, via=masked_line(recorded.prefix))
        if recorded.machine != current.machine and not ssh_destination(recorded.prefix):
            raise Refused(
                f"the unfinished repair of {self._cluster} was begun on the machine {recorded.machine}",
                hint=Hint.of_lines([Hint(f"on {recorded.machine}: ", command), self.removal_advice]),
                code="journal.other_machine",
            )
        if recorded.prefix != current.prefix:
            raise Refused(
                f"the unfinished repair of {self._cluster} was begun with another --via, which may lead to"
                " another server",
                hint=Hint.of_lines([command, self.removal_advice]),
                code="journal.other_via",
            )

    def _encode(self, context: EngineContext, content: JournalContent) -> bytes:
        route = _Route.of(context)
        fields = {
            "cluster": str(self._cluster),
            "via": route.prefix,
            "machine": route.machine,
            "journal": content.document,
            "held": content.held,
            "resumedBy": content.resumed_by,
        }
        return f"{json.dumps(fields, indent=1)}\n".encode()


def _decode(stored: bytes) -> tuple[_Route, JournalContent]:
    """Parse the file. Raises ValueError if it is damaged."""
    match json.loads(stored):
        case {
            "via": list(prefix),
            "machine": str(machine),
            "journal": str(document),
            "held": str(held),
            "resumedBy": str(resumed_by),
        } if all(isinstance(word, str) for word in prefix):
            return _Route(machine, tuple(prefix)), JournalContent(document, held, resumed_by)
        case _:
            raise ValueError("not a journal")
