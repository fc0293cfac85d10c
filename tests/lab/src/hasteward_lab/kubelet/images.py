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
    """The default command of an image; None if the image is unknown."""
    return _COMMANDS.get(_short(image))


def _short(image: str) -> str:
    """Its name without registry, tag and digest."""
    found = _NAME.search(image)
    return found[1] if found else ""


def generic(pod: Object, path: tuple[str, ...], brought: Mapping[str, LabImage]) -> Image | None:
    """The image of a pod's container, run as the user its security context names."""
    row = pod["spec"]["containers"][0]
    own = brought.get(_short(row["image"]))
    if own is None and known(row["image"]) is None:
        return None
    contexts = (row.get("securityContext") or {}, pod["spec"].get("securityContext") or {})
    uid = next((int(context["runAsUser"]) for context in contexts if "runAsUser" in context), 0)
    user = {0: "root", 26: "postgres", 999: "mysql"}.get(uid, "user")
    image = Image(row["image"], user, uid, path, writable=not contexts[0].get("readOnlyRootFilesystem"))
    if own is None:
        return image
    return replace(image, path=(*own.folders, *path), binds=own.folders, entrypoint=own.command)
