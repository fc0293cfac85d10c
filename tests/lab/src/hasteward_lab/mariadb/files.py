"""The files Galera and its operator keep on a member's volumes."""

from __future__ import annotations

import re
import uuid
from dataclasses import dataclass
from pathlib import Path

ZERO = "00000000-0000-0000-0000-000000000000"
GRASTATE = "grastate.dat"
VIEW = "gvwstate.dat"
GALERA_CNF = "0-galera.cnf"
BOOTSTRAP_CNF = "1-bootstrap.cnf"
_BOOTSTRAP = '[galera]\nwsrep_new_cluster="ON"\n'
_RECOVERED = re.compile(r"WSREP: Recovered position: ([0-9a-f-]{36}):(-?\d+)")


class CorruptError(ValueError):
    """A state file exists but cannot be parsed."""


@dataclass(frozen=True)
class GaleraState:
    """The content of grastate.dat."""

    version: str
    uuid: str
    seqno: int
    safe_to_bootstrap: bool

    @classmethod
    def parse(cls, text: str) -> GaleraState:
        """Parse lines such as `seqno:   42`; raise CorruptError if a key is missing or invalid."""
        rows = (line.partition(":") for line in text.splitlines() if not line.startswith("#"))
        fields = {key.strip(): value.strip() for key, colon, value in rows if colon}
        try:
            is_safe = {"0": False, "1": True}[fields["safe_to_bootstrap"]]
            return cls(fields["version"], str(uuid.UUID(fields["uuid"])), int(fields["seqno"]), is_safe)
        except (KeyError, ValueError) as error:
            raise CorruptError(f"invalid galera state: {error}") from None

    def render(self) -> str:
        """Return the text of grastate.dat."""
        return (
            f"# GALERA saved state\nversion: {self.version}\nuuid:    {self.uuid}\n"
            f"seqno:   {self.seqno}\nsafe_to_bootstrap: {int(self.safe_to_bootstrap)}\n"
        )

    def to_json(self) -> dict[str, str | int | bool]:
        """Return the state in the format of the agent's API."""
        return {
            "version": self.version,
            "uuid": self.uuid,
            "seqno": self.seqno,
            "safeToBootstrap": self.safe_to_bootstrap,
        }


def read_state(data: Path) -> GaleraState | None:
    """Read grastate.dat. Return None if it is absent or empty; raise CorruptError if it is invalid."""
    try:
        text = (data / GRASTATE).read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError:
        return None
    return GaleraState.parse(text) if text.strip() else None


def write_bootstrap(config: Path) -> None:
    """Make the server bootstrap a new cluster at its next start."""
    (config / BOOTSTRAP_CNF).write_text(_BOOTSTRAP, encoding="ascii")


def recovered(log: str) -> tuple[str, int] | None:
    """Return the last position in a `--wsrep-recover` log, or None if there is none.

    The log line is `WSREP: Recovered position: UUID:SEQNO`.
    """
    positions = _RECOVERED.findall(log)
    if not positions:
        return None
    cluster_uuid, seqno = positions[-1]
    return cluster_uuid, int(seqno)
