"""List containers with the program of Docker or podman, which also knows where their daemon is."""

from __future__ import annotations

import json
import os
import re
from typing import Any

from hasteward.domain.container import Container
from hasteward.domain.errors import DependencyError, HastewardError
from hasteward.domain.prefix import host_name
from hasteward.ports.host import Host, HostRef
from hasteward.ports.kubernetes import Channel, Output

_STALL_SECONDS = 60.0
#: a container may be removed between two commands
_TRIES = 3
_ANONYMOUS = re.compile("[0-9a-f]{64}")
#: what containers mount to work with their host, or for a while
_OF_SYSTEM = re.compile(
    r"/|/(dev|proc|sys|lib/modules|var/log)(/.*)?|(/var)?/(tmp|run(?!/media/)(/.*)?)"
    r"|/etc/(localtime|timezone)|.*\.sock"
)


def list_containers(host: Host, program: HostRef) -> tuple[str, list[Container]]:
    """The name of their machine, as a namespace, and all containers. Raises DependencyError."""
    try:
        containers = [_container(one) for one in _inspected(host, program)]
        info = json.loads(_ask(host, program, "info", "--format", "{{json .}}"))
        return host_name((), info.get("Name") or info["host"]["hostname"]), containers
    except (ValueError, LookupError, TypeError, AttributeError):
        # not chained: the answer has the containers' passwords
        raise _unlisted(program, "its answer was not understood") from None


def _inspected(host: Host, program: HostRef, tries: int = _TRIES) -> Any:
    ids = _ask(host, program, "ps", "--all", "--quiet", "--no-trunc").decode().split()
    try:
        return json.loads(_ask(host, program, "container", "inspect", *ids)) if ids else []
    except DependencyError:
        if tries == 1:
            raise
        return _inspected(host, program, tries - 1)


def _container(body: Any) -> Container:
    config = body["Config"]
    mounts = [
        mount for mount in body.get("Mounts") or () if mount["Type"] in {"volume", "bind"} and mount["RW"]
    ]
    volumes = (mount for mount in mounts if mount["Type"] == "volume")
    sources = {mount["Destination"]: mount.get("Source") or "" for mount in mounts}
    return Container(
        name=body["Name"].removeprefix("/"),
        image=config["Image"],
        running=body["State"]["Status"] == "running",
        labels=config.get("Labels") or {},
        variables=frozenset(one.partition("=")[0] for one in config.get("Env") or ()),
        volumes=tuple(sorted(one["Destination"] for one in volumes if not _ANONYMOUS.fullmatch(one["Name"]))),
        mounts={path: source for path, source in sorted(sources.items()) if _may_hold_data(path, source)},
    )


def _may_hold_data(path: str, source: str) -> bool:
    """A single file is nearly always configuration, and cannot be saved as a directory."""
    is_file = os.path.isfile(source)  # noqa: PTH113 (Path.is_file raises without access)
    return not (is_file or _OF_SYSTEM.fullmatch(path) or _OF_SYSTEM.fullmatch(source))


def _ask(host: Host, program: HostRef, *argv: str) -> bytes:
    said = {Channel.STDOUT: bytearray(), Channel.STDERR: bytearray()}
    try:
        with host.run(program, argv, stall_seconds=_STALL_SECONDS) as stream:
            stream.finish_input()
            while isinstance(item := stream.receive(), Output):
                said[item.channel] += item.data
    except HastewardError as error:
        raise _unlisted(program, error.message) from error
    if item is None or not item.success:
        last = said[Channel.STDERR].decode(errors="replace").strip().rpartition("\n")[2]
        raise _unlisted(program, last or f"{argv[0]} has failed")
    return bytes(said[Channel.STDOUT])


def _unlisted(program: HostRef, why: str) -> DependencyError:
    return DependencyError(
        f"the containers of {program} cannot be listed: {why}",
        hint=f"check that `{program} ps` works for this user; it is the setting `containers`",
        code="containers.unlisted",
    )
