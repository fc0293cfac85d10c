"""Images for pods that clients create: well-known or custom names, backed by the host's programs."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from hasteward_lab.kubelet.sandbox import Image
from hasteward_lab.kubelet.servers import COMMANDS as SERVERS
from hasteward_lab.state import LabImage

Object = dict[str, Any]

# What runs when a pod of that image names no command.
_COMMANDS: dict[str, tuple[str, ...]] = {
    "busybox": ("sh",),
    "alpine": ("sh",),
    "debian": ("bash",),
    "ubuntu": ("bash",),
    "pause": ("sleep", "infinity"),
    "postgresql": ("sleep", "infinity"),
    "postgres": ("sleep", "infinity"),
    **SERVERS,
}
_NAME = re.compile(r"([^/:@]+)(:[^/:@]+)?(@sha256:[0-9a-f]+)?$")


def known(image: str) -> tuple[str, ...] | None:
    """Return the default command of an image; None if the image is unknown."""
    return _COMMANDS.get(_short_name(image))


def _short_name(image: str) -> str:
    """Return an image's name without registry, tag and digest."""
    parsed = _NAME.search(image)
    return parsed[1] if parsed else ""


def generic(pod: Object, path: tuple[str, ...], brought: Mapping[str, LabImage]) -> Image | None:
    """Build the image of a pod's first container, run as the user that its security context names.

    `path` lists the directories for PATH, and `brought` holds the custom images by name. Returns None if
    the image is neither well-known nor custom.
    """
    container = pod["spec"]["containers"][0]
    custom = brought.get(_short_name(container["image"]))
    if custom is None and known(container["image"]) is None:
        return None
    container_security = container.get("securityContext") or {}
    pod_security = pod["spec"].get("securityContext") or {}
    uid = int(container_security.get("runAsUser", pod_security.get("runAsUser", 0)))
    user = {0: "root", 26: "postgres", 999: "mysql"}.get(uid, "user")
    writable = not container_security.get("readOnlyRootFilesystem")
    image = Image(container["image"], user, uid, path, writable=writable)
    if custom is None:
        return image
    return replace(image, path=(*custom.folders, *path), binds=custom.folders, entrypoint=custom.command)
