"""What this machine knows besides Kubernetes: its named clusters, its jobs and its repositories."""

from __future__ import annotations

import os
import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from hasteward.app.results import ClusterData
from hasteward.builtin.fleet.contents import Listings, RepositoryContents, contents_of
from hasteward.builtin.fleet.settings import repositories_of, stall_seconds
from hasteward.builtin.repositories.command import configured
from hasteward.builtin.verify.memory import failure_on_machine
from hasteward.cli.clusters import cluster_inputs, named_clusters
from hasteward.cli.inputs import Inputs
from hasteward.cli.unknown import no_cluster
from hasteward.config.tables import Table
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.tags import text_tag
from hasteward.plugins import Plugins
from hasteward.ports.request import ClusterRequest
from hasteward.scheduling.evidence import Evidence, Obstacle, Scheduled


class LocalMachine:
    """One reading. `named` are the clusters by the names of their tables; that at the top of the file has
    "". Only flags select among them, as with ``--fleet``. The plugins in `unasked` give no evidence.
    """

    def __init__(self, inputs: Inputs, *, unasked: Collection[str] = ()) -> None:
        self._run, self._fleet = inputs.execution, repositories_of(inputs, configured(inputs))
        self._inputs = inputs
        self._listings = Listings(self._run, stall_seconds(inputs))
        self._evidence = list(_broken_plugins(self._run.plugins))
        self.named: dict[str, ClusterRequest] = {}
        try:
            self._read_file(inputs)
        except HastewardError as error:
            self._evidence.append(_unusable("the configuration", error))
        tables = {ClusterData.of(request.cluster): name for name, request in self.named.items()}
        self._fleet = replace(self._fleet, tables=tables)
        for plugin in self._run.plugins.loaded:
            if plugin.name not in unasked:
                self._evidence += plugin.call("evidence", inputs=inputs, listings=self._listings) or ()
        for name, request in self.named.items():
            flags = shlex.join(["-c", name]) if name else request.cluster.flags
            if failure := failure_on_machine(request.cluster, flags):
                self._evidence.append(Evidence(request.cluster, failure))
        self._needed = {contents.name for contents in self._listings}

    def _read_file(self, inputs: Inputs) -> None:
        file, found = inputs.settings.file, named_clusters(inputs)
        if "cluster" in file.values and file.tables.get("jobs"):
            found[""] = cluster_inputs(Table(file, "clusters"), self._run)
        for name, own in found.items():
            if isinstance(own, HastewardError):
                self._evidence.append(_unusable(f"cluster {name}", own))
            elif self._fleet.shows((request := own.cluster()).cluster):
                self.named[name] = request
        if file.tables.get("jobs"):
            self._run.plugins.require("jobs", "judging the jobs of the configuration file")

    def evidence(self, listed: Collection[ClusterRef | str] | None) -> list[Evidence]:
        """What plugins know, and what the repositories say of our clusters and of those that Kubernetes has
        `listed`. Beside Kubernetes, a repository counts as a whole only if something here is known to use it.
        """
        now, found = self._run.clock.now(), list(self._evidence)
        ours = {*map(str, listed or ()), *(str(request.cluster) for request in self.named.values())}
        on_a_host = listed is None or any(request.via for request in self.named.values())
        for contents in self._repositories():
            names = [name for name in contents.backups if name in ours or _is_scheduled_here(contents, name)]
            found += self._unless_judged([self._fleet.cluster(contents, name, now)[1] for name in names])
            if names or contents.name in self._needed or (on_a_host and not self._needed):
                found.append(Evidence(contents.name, tuple(contents.facts(now))))
            elif contents.unread:
                self._run.warn("repository.unread", f"{contents.name} is not judged: {contents.unread}")
        return [
            known for known in found if isinstance(known.subject, str) or self._fleet.shows(known.subject)
        ]

    def explain(self, error: HastewardError) -> None:
        """Where nobody has asked for Kubernetes, what is missing is a cluster on this machine."""
        if self._inputs.without_kubernetes:
            selected = "/".join(filter(None, (self._fleet.engine, self._fleet.namespace)))
            error.message, error.hint = no_cluster(self._inputs, selected and f"{selected}/*")
            if self._fleet.repositories:
                error.hint += "\nfor the backups of all machines: hasteward get status --fleet"
                error.hint = error.hint.lstrip()

    def _repositories(self) -> Iterator[RepositoryContents]:
        configured = self._fleet.repositories
        self._listings.read(
            request for request in configured.values() if not isinstance(request, HastewardError)
        )
        yield from self._listings
        for name, error in configured.items():
            if isinstance(error, HastewardError):
                yield contents_of(self._run, name, error)

    def _unless_judged(self, recorded: Sequence[Evidence]) -> Iterator[Evidence]:
        """The schedule of a job counts, not the one that its last backup has recorded."""
        judged = {
            (known.subject, fact.repository, fact.last)
            for known in self._evidence
            for fact in known.facts
            if isinstance(fact, Scheduled)
        }
        for known in recorded:
            facts = (
                fact
                for fact in known.facts
                if not isinstance(fact, Scheduled)
                or (known.subject, fact.repository, fact.last) not in judged
            )
            yield Evidence(known.subject, tuple(facts))


def _is_scheduled_here(contents: RepositoryContents, name: str) -> bool:
    """Such as by a crontab, or by a job whose cluster has dropped out of the file."""
    scheduled = (entry.snapshot for entry in contents.backups[name] if entry.snapshot.tags.schedule)
    last = next(scheduled, None)
    return last is not None and not last.copied and last.tags.host == text_tag(os.uname().nodename)


def _unusable(what: str, error: HastewardError) -> Evidence:
    said = error.code, f"{what} cannot be used", error.message
    return Evidence("", (Obstacle("configuration", *said, "hasteward doctor", unread=True),))


def _broken_plugins(plugins: Plugins) -> Iterator[Evidence]:
    """The guards, clusters and evidence of such a plugin are missing. An engine shows by its clusters."""
    for broken in plugins.broken:
        if not broken.is_engine:
            summary = f"plugin {broken.name} cannot be loaded"
            fact = Obstacle(
                "plugin", "plugin.broken", summary, broken.reason, "hasteward plugins", unread=True
            )
            yield Evidence("", (fact,))
