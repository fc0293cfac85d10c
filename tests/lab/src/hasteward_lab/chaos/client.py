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
        """Stop every process of a pod (SIGSTOP) and return their number; undo: `thaw`."""
        return int(self._post("freeze", pod=pod)["processes"])

    def thaw(self, pod: str) -> int:
        """Resume a frozen pod (SIGCONT)."""
        return int(self._post("thaw", pod=pod)["processes"])

    def partition(self, source: str, target: str, *, one_way: bool = False) -> None:
        """Drop all packets between two pods, or only from `source` to `target`; undo: `heal`."""
        self._post("partition", source=source, target=target, one_way=one_way)

    def isolate(self, pod: str) -> None:
        """Take a pod's network link down; undo: `heal`."""
        self._post("isolate", pod=pod)

    def degrade(self, pod: str, *, latency: float = 0.0, loss: float = 0.0) -> None:
        """Delay a pod's packets each way by `latency` seconds, lose the fraction `loss`; undo: `heal`."""
        self._post("degrade", pod=pod, latency=latency, loss=loss)

    def slow_dns(self, seconds: float) -> None:
        """Let pods get the former answer for a name, or none, for `seconds` after a change; undo: 0."""
        self._post("slow-dns", seconds=seconds)

    def heal(self, *names: str) -> None:
        """Remove network faults: all of them, those of one pod, or those between two pods."""
        self._post("heal", names=names)

    def network(self) -> list[str]:
        """Return a line for each active network fault."""
        rows: list[str] = self._post("network")["network"]
        return rows

    def corrupt(self, pod: str, path: str, *, offset: int = 0, length: int = 0, how: str = "zero") -> int:
        """Overwrite bytes of a file (`zero`, `ones`, `flip`) or `truncate` it there; undo: `mend`.

        A relative path begins at PGDATA; a negative offset counts from the end; length 0 means the rest.
        """
        return int(self._post("corrupt", pod=pod, path=path, offset=offset, length=length, how=how)["bytes"])

    def lose(self, pod: str, pattern: str) -> list[str]:
        """Delete the files that match (`pg_wal/*.history`; `./` means all of PGDATA); undo: `mend`."""
        names: list[str] = self._post("lose", pod=pod, pattern=pattern)["names"]
        return names

    def put(self, pod: str, path: str, text: str) -> None:
        """Write a file on a pod's PVC from the host. `mend` undoes this only if the file existed before."""
        self._post("put", pod=pod, path=path, text=text)

    def edit(self, pod: str, path: str, old: str, new: str) -> None:
        """Replace `old` in a file on a pod's PVC, or raise LabError if it does not occur; undo: `mend`."""
        self._post("edit", pod=pod, path=path, old=old, new=new)

    def mend(self, pod: str) -> int:
        """Restore the files that were damaged or deleted, newest change first."""
        return int(self._post("mend", pod=pod)["mended"])

    def lose_pvc(self, pod: str, claim: str | None = None) -> None:
        """Delete a pod and a PVC (by default its data PVC); the operator may or may not recreate them."""
        lab = self._lab
        uid = lab.pod(pod)["metadata"]["uid"]
        lab.client.call(
            "DELETE",
            f"/api/v1/namespaces/{lab.namespace}/persistentvolumeclaims/{claim or self._data_pvc(pod)}",
        )
        lab.delete_pod(pod, grace=1)
        deadline = time.monotonic() + _GONE_WITHIN
        while any(row["metadata"]["uid"] == uid for row in lab.get("pods")):
            if time.monotonic() > deadline:
                raise LabError(f"{pod} does not go")
            time.sleep(0.05)

    def _data_pvc(self, pod: str) -> str:
        """Return the name of the pod's data PVC, falling back to the name of the pod."""
        for volume in self._lab.pod(pod)["spec"].get("volumes", []):
            name = volume.get("persistentVolumeClaim", {}).get("claimName")
            if name in {pod, f"storage-{pod}", f"data-{pod}"}:
                return str(name)
        return pod

    def server(self, pod: str) -> dict[str, Any]:
        """Return the true state of a pod as four booleans.

        The keys are `there` (the pod exists), `runs` and `frozen` (its container), and `answers` (its
        database server).
        """
        state: dict[str, Any] = self._post("server", pod=pod)
        return state

    def log(self, pod: str, *, previous: bool = False) -> str:
        """Return the log of a pod's container, or of the container's previous run."""
        return str(self._post("log", pod=pod, previous=previous)["text"])

    def files(self, pod: str) -> dict[str, Any]:
        """Summarize a pod's PGDATA: `there`, `signals`, `history`, `segments`. The pod need not run."""
        summary: dict[str, Any] = self._post("files", pod=pod)
        return summary

    def digests(self, *pods: str) -> dict[str, str]:
        """Return the digest of every file, keyed by `pvc/path`, on the PVCs of `pods` (default: all).

        PVCs are matched to pods by name, so the pods need not exist.
        """
        digests: dict[str, str] = self._post("digests")["digests"]
        return {path: digest for path, digest in digests.items() if not pods or _belongs_to(path, pods)}

    def control(self, pod: str) -> dict[str, str]:
        """Return a pod's pg_controldata values by label, read from the host; raise LabError if unreadable."""
        response = self._post("control", pod=pod)
        if not response.pop("readable"):
            raise LabError(f"{pod}: {response['reason']}")
        return {str(label): str(value) for label, value in response.items()}

    def replay(self, pod: str, query: str, database: str = "postgres") -> list[str]:
        """Query a recovered copy of a pod's data; LabError with PostgreSQL's message if recovery fails."""
        response = self._post("replay", pod=pod, query=query, database=database)
        if not response["readable"]:
            raise LabError(f"{pod}: {response['reason']}")
        rows: list[str] = response["rows"]
        return rows

    def _post(self, action: str, **arguments: Any) -> Any:
        """Call the supervisor's endpoint `/lab/chaos/<action>` and return its response."""
        body = {"namespace": self._lab.namespace, **arguments}
        return self._lab.client.lab("POST", f"chaos/{action}", body)


def _belongs_to(path: str, pods: tuple[str, ...]) -> bool:
    """Return whether a `pvc/path` is on a PVC of one of the pods, judging by the PVC's name."""
    claim = path.partition("/")[0]
    return any(claim == pod or claim.startswith(f"{pod}-") or claim.endswith(f"-{pod}") for pod in pods)
