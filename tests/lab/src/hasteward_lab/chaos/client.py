"""The fault injection client for tests: `lab.chaos.freeze("pg-1")`."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from hasteward_lab.state import LabError

if TYPE_CHECKING:
    from hasteward_lab.lab import Lab

_GONE_WITHIN = 20.0


class Chaos:
    """Injects faults into one lab and inspects its true state. The name `api` means the API server."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab

    def freeze(self, pod: str) -> int:
        """Stop every process of a pod (SIGSTOP); undo: `thaw`. Returns how many."""
        return int(self._do("freeze", pod=pod)["processes"])

    def thaw(self, pod: str) -> int:
        """Resume a frozen pod (SIGCONT)."""
        return int(self._do("thaw", pod=pod)["processes"])

    def partition(self, source: str, target: str, *, one_way: bool = False) -> None:
        """Drop all packets between two pods, or only from `source` to `target`; undo: `heal`."""
        self._do("partition", source=source, target=target, one_way=one_way)

    def isolate(self, pod: str) -> None:
        """Take a pod's network link down; undo: `heal`."""
        self._do("isolate", pod=pod)

    def degrade(self, pod: str, *, latency: float = 0.0, loss: float = 0.0) -> None:
        """Delay a pod's packets each way by `latency` seconds, lose the fraction `loss`; undo: `heal`."""
        self._do("degrade", pod=pod, latency=latency, loss=loss)

    def heal(self, *names: str) -> None:
        """Remove network faults: all of them, those of one pod, or those between two pods."""
        self._do("heal", names=names)

    def network(self) -> list[str]:
        """The active network faults, one per line."""
        rows: list[str] = self._do("network")["network"]
        return rows

    def corrupt(self, pod: str, path: str, *, offset: int = 0, length: int = 0, how: str = "zero") -> int:
        """Overwrite bytes of a file (`zero`, `ones`, `flip`) or `truncate` it there; undo: `mend`.

        A relative path begins at PGDATA; a negative offset counts from the end; length 0 means the rest.
        """
        return int(self._do("corrupt", pod=pod, path=path, offset=offset, length=length, how=how)["bytes"])

    def lose(self, pod: str, pattern: str) -> list[str]:
        """Delete the files that match (`pg_wal/*.history`; `./` means all of PGDATA); undo: `mend`."""
        names: list[str] = self._do("lose", pod=pod, pattern=pattern)["names"]
        return names

    def put(self, pod: str, path: str, text: str) -> None:
        """Write a file on a pod's claim from outside; undo: `mend`, if it was there before."""
        self._do("put", pod=pod, path=path, text=text)

    def edit(self, pod: str, path: str, old: str, new: str) -> None:
        """Replace a text in a file on a pod's claim; LabError when it is not there. Undo: `mend`."""
        self._do("edit", pod=pod, path=path, old=old, new=new)

    def mend(self, pod: str) -> int:
        """Restore the files that were damaged or deleted, newest change first."""
        return int(self._do("mend", pod=pod)["mended"])

    def lose_pvc(self, pod: str, claim: str | None = None) -> None:
        """Delete a pod and its claim; the operator may or may not recreate them."""
        lab = self._lab
        uid = lab.pod(pod)["metadata"]["uid"]
        lab.client.call(
            "DELETE", f"/api/v1/namespaces/{lab.namespace}/persistentvolumeclaims/{claim or self._claim(pod)}"
        )
        lab.delete_pod(pod, grace=1)
        deadline = time.monotonic() + _GONE_WITHIN
        while any(row["metadata"]["uid"] == uid for row in lab.get("pods")):
            if time.monotonic() > deadline:
                raise LabError(f"{pod} does not go")
            time.sleep(0.05)

    def _claim(self, pod: str) -> str:
        """The name of the pod's data claim."""
        volumes = self._lab.pod(pod)["spec"].get("volumes", [])
        return next(
            (
                str(row["persistentVolumeClaim"]["claimName"])
                for row in volumes
                if row.get("persistentVolumeClaim", {}).get("claimName") in {pod, f"storage-{pod}"}
            ),
            pod,
        )

    def server(self, pod: str) -> dict[str, Any]:
        """Whether the pod exists (`there`), its container `runs` or is `frozen`, and its server `answers`."""
        found: dict[str, Any] = self._do("server", pod=pod)
        return found

    def log(self, pod: str, *, previous: bool = False) -> str:
        """The log of a pod's container, or of its previous instance."""
        return str(self._do("log", pod=pod, previous=previous)["text"])

    def files(self, pod: str) -> dict[str, Any]:
        """Summarize a pod's PGDATA: `there`, `signals`, `history`, `segments`. The pod need not run."""
        found: dict[str, Any] = self._do("files", pod=pod)
        return found

    def digests(self, *pods: str) -> dict[str, str]:
        """The digest of every file, by `claim/path`, on the claims of these pods or of all.

        Claims are matched to pods by name, so the pods need not exist.
        """
        found: dict[str, str] = self._do("digests")["digests"]
        return {path: digest for path, digest in found.items() if not pods or _is_of(path, pods)}

    def control(self, pod: str) -> dict[str, str]:
        """pg_controldata of a pod, by its labels, read from outside; LabError if it cannot be read."""
        found = self._do("control", pod=pod)
        if not found.pop("readable"):
            raise LabError(f"{pod}: {found['reason']}")
        return {str(label): str(value) for label, value in found.items()}

    def replay(self, pod: str, query: str, database: str = "postgres") -> list[str]:
        """Query a recovered copy of a pod's data; LabError with PostgreSQL's message if recovery fails."""
        found = self._do("replay", pod=pod, query=query, database=database)
        if not found["readable"]:
            raise LabError(f"{pod}: {found['reason']}")
        rows: list[str] = found["rows"]
        return rows

    def _do(self, action: str, **more: Any) -> Any:
        body = {"namespace": self._lab.namespace, **more}
        return self._lab.client.lab("POST", f"chaos/{action}", body)


def _is_of(path: str, pods: tuple[str, ...]) -> bool:
    claim = path.partition("/")[0]
    return any(claim == pod or claim.startswith(f"{pod}-") or claim.endswith(f"-{pod}") for pod in pods)
