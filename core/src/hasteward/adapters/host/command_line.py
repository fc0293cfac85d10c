"""The arguments and the environment of a process behind a command prefix. Pure."""

from __future__ import annotations

import os
from collections.abc import Mapping

from hasteward.domain.hosts.prefix import command_line

__all__ = ["child_environment", "command_line"]

#: variables that docker, podman, ssh, sudo and kubectl need; no others are passed on
_INHERITED_NAMES = frozenset(
    {
        "PATH",
        "HOME",
        "USER",
        "LOGNAME",
        "SHELL",
        "LANG",
        "TZ",
        "TMPDIR",
        "XDG_RUNTIME_DIR",
        "SSH_AUTH_SOCK",
        "SSH_AGENT_PID",
        "CONTAINER_HOST",
        "CONTAINER_SSHKEY",
        "KUBECONFIG",
    }
)
_INHERITED_PREFIXES = ("LC_", "DOCKER_")


def child_environment(given: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that a child may inherit: no settings of hasteward, restic or the repository."""
    kept = {
        name: value
        for name, value in given.items()
        if name in _INHERITED_NAMES or name.startswith(_INHERITED_PREFIXES)
    }
    return {"PATH": os.defpath} | kept
