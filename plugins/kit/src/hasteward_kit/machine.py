"""Identifies the machine that a command prefix leads to."""

from __future__ import annotations

import contextlib
from pathlib import Path

from hasteward.domain.hosts.machine import has_domain, machine_identifiers
from hasteward.domain.hosts.prefix import container_name, ssh_destination
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef
from hasteward_kit.processes.questions import capture

_MACHINE_ID = "/etc/machine-id"
_DESCRIBE = f'read -r id 2>/dev/null <{_MACHINE_ID}; echo "$id $(uname -n)"'


def identify_machine(context: EngineContext, where: HostRef, namespace: str) -> dict[str, str]:
    """Return `Identity.identifiers` for data that has none of its own, such as a directory.

    They tell apart machines with the same short name. As for the default `namespace`, the machine is the
    target of ssh, or else this one. The result is empty if nothing tells it from others.
    """
    destination = ssh_destination(where.prefix).removeprefix("ssh://").rpartition("@")[2].partition(":")[0]
    machine_id = ""
    if not destination:
        with contextlib.suppress(OSError):
            machine_id = Path(_MACHINE_ID).read_text(encoding="ascii", errors="replace").strip()
        return machine_identifiers(context.run.host, machine_id, namespace)
    name = destination
    if not container_name(where.prefix):  # A container has the id of its image.
        answer = capture(context, where, ["sh", "-c", _DESCRIBE])
        machine_id, _, own_name = answer.stdout.decode(errors="replace").rstrip().partition(" ")
        if not has_domain(destination) and own_name.startswith(f"{destination}."):
            name = own_name
    return machine_identifiers(name, machine_id, namespace)
