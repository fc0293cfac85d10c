"""List containers with the docker or podman command, which knows where its daemon is."""

from __future__ import annotations

import json
import os
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

from hasteward.domain.errors import DependencyError, HastewardError
from hasteward.domain.hosts.container import Container
from hasteward.domain.hosts.prefix import host_name
from hasteward.ports.host import Host, HostRef
from hasteward.ports.kubernetes import Channel, Output

_STALL_SECONDS = 60.0
#: a container may be removed between two commands
_TRIES = 3
_ANONYMOUS_VOLUME = re.compile("[0-9a-f]{64}")
#: paths that containers mount to interact with their host, or for temporary files
_SYSTEM_PATH = re.compile(
    r"/|/(dev|proc|sys|lib/modules|var/log)(/.*)?|(/var)?/(tmp|run(?!/media/)(/.*)?)"
    r"|/etc/(localtime|timezone)|.*\.sock|/var/lib/(docker(/volumes|/containers)?|containers(/storage)?)"
)
# shellcheck shell=sh
_PRINT_FILES = r"""for p; do [ -d "$p" ] || [ ! -e "$p" ] || printf '%s\0' "$p"; done"""


def list_containers(host: Host, program: HostRef) -> tuple[str, list[Container]]:
    """Return the container host's name (used as a namespace) and all containers. Raises DependencyError.

    `program` is the docker or podman command, as a prefix for its subcommands; `host` runs it.
    """
    try:
        containers = [
            _without_mounted_files(host, program, _parse_container(description))
            for description in _inspect_all(host, program)
        ]
        info = json.loads(_run_command(host, program, "info", "--format", "{{json .}}"))
        return host_name((), info.get("Name") or info["host"]["hostname"]), containers
    except ValueError, LookupError, TypeError, AttributeError:
        # not chained: the answer has the containers' passwords
        raise _listing_error(program, "its answer was not understood") from None


def _inspect_all(host: Host, program: HostRef, tries: int = _TRIES) -> Any:
    """Return the parsed ``container inspect`` output for all containers.

    A failure is retried, because a container may be removed between listing and inspecting it.
    """
    ids = _run_command(host, program, "ps", "--all", "--quiet", "--no-trunc").decode().split()
    try:
        return json.loads(_run_command(host, program, "container", "inspect", *ids)) if ids else []
    except DependencyError:
        if tries == 1:
            raise
        return _inspect_all(host, program, tries - 1)


def _parse_container(body: Any) -> Container:
    """Convert an entry of ``container inspect``. Of its environment variables, only the names are kept."""
    config = body["Config"]
    writable_mounts = [
        mount for mount in body.get("Mounts") or () if mount["Type"] in {"volume", "bind"} and mount["RW"]
    ]
    sources = {mount["Destination"]: mount.get("Source") or "" for mount in writable_mounts}
    return Container(
        name=body["Name"].removeprefix("/"),
        image=config["Image"],
        running=body["State"]["Status"] == "running",
        labels=config.get("Labels") or {},
        variables=frozenset(assignment.partition("=")[0] for assignment in config.get("Env") or ()),
        volumes=tuple(sorted(mount["Destination"] for mount in writable_mounts if _is_named_volume(mount))),
        mounts={path: source for path, source in sorted(sources.items()) if _may_hold_data(path, source)},
        data_files={path: source for path, source in sorted(sources.items()) if _is_data_file(path, source)},
    )


def _is_named_volume(mount: Any) -> bool:
    return mount["Type"] == "volume" and not _ANONYMOUS_VOLUME.fullmatch(mount["Name"])


def _may_hold_data(path: str, source: str) -> bool:
    """Return whether a mount may hold data worth backing up: it is no system path, single file or socket.

    A single file is nearly always configuration, and cannot be saved as a directory.
    """
    is_file = os.path.exists(source) and not os.path.isdir(source)  # noqa: PTH110, PTH112 (Path raises)
    return not (is_file or _SYSTEM_PATH.fullmatch(path) or _SYSTEM_PATH.fullmatch(source))


def _is_data_file(path: str, source: str) -> bool:
    """Return whether a mount is a single binary file, such as a database, and no program or system path."""
    if _SYSTEM_PATH.fullmatch(path) or _SYSTEM_PATH.fullmatch(source):
        return False
    try:
        if not Path(source).is_file():
            return False
        with Path(source).open("rb") as file:
            head = file.read(512)
    except OSError:
        return False
    return b"\0" in head and not head.startswith((b"\x7fELF", b"TZif"))


def _without_mounted_files(host: Host, program: HostRef, container: Container) -> Container:
    """Ask a labelled container which of its mounts are no directories, if this machine cannot see them.

    That is so with a remote daemon, in a container, and without root. If there is no answer, the mounts stay,
    so that a backup fails instead of leaving them out.
    """
    unseen = [
        path
        for path, source in container.mounts.items()
        if path not in container.volumes and not os.path.exists(source)  # noqa: PTH110 (Path raises)
    ]
    if not (unseen and container.running and container.label("policy")):
        return container
    question = ("exec", "-i", "--user", "0", container.name, "sh", "-c", _PRINT_FILES, "sh", *unseen)
    try:
        files = _run_command(host, program, *question).decode().split("\0")
    except DependencyError:
        return container
    return replace(container, mounts={path: at for path, at in container.mounts.items() if path not in files})


def _run_command(host: Host, program: HostRef, *argv: str) -> bytes:
    """Run a docker or podman subcommand and return its stdout. Raise DependencyError if it fails."""
    output = {Channel.STDOUT: bytearray(), Channel.STDERR: bytearray()}
    try:
        with host.run(program, argv, stall_seconds=_STALL_SECONDS) as stream:
            stream.finish_input()
            while isinstance(item := stream.receive(), Output):
                output[item.channel] += item.data
    except HastewardError as error:
        raise _listing_error(program, error.message) from error
    if item is None or not item.success:
        last_line = output[Channel.STDERR].decode(errors="replace").strip().rpartition("\n")[2]
        raise _listing_error(program, last_line or f"{argv[0]} has failed")
    return bytes(output[Channel.STDOUT])


def _listing_error(program: HostRef, why: str) -> DependencyError:
    return DependencyError(
        f"the containers of {program} cannot be listed: {why}",
        hint=f"check that `{program} ps` works for this user; it is the setting `containers`",
        code="containers.unlisted",
    )
