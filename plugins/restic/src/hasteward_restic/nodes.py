"""List the files of a directory snapshot, with memory use that does not depend on their number."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from hasteward.ports.context import TreeNode
from hasteward_restic.process import Launcher
from hasteward_restic.read import output_of

_KINDS = {"dir": "directory", "file": "file", "symlink": "link"}
#: what ``restic ls`` prints for a byte that is not UTF-8
_REPLACED = "\ufffd"
_NAME = re.compile(rb'("(?:[^"\\]|\\.)*"),"type":')
_GO_ESCAPE = re.compile(r"\\(?:x([89a-f].)|x..|u.{4}|U.{8}|.)")


class _ListedFolder(NamedTuple):
    path: str
    #: the real names of the entries that ``restic ls`` prints with a replacement character
    exact_names: Iterator[str]

    def next_entry_path(self, printed_name: str) -> str:
        """Return the real path of the folder's next entry, which ``restic ls`` printed as `printed_name`.

        A name that is not UTF-8 is printed garbled. `exact_names` has the originals, in the same order.
        """
        name = next(self.exact_names) if _REPLACED in printed_name else printed_name
        return f"{self.path.rstrip('/')}/{name}"


def list_tree(
    launcher: Launcher, snapshot_id: str, path: str, *, recursive: bool, stall_seconds: float
) -> Iterator[TreeNode]:
    """Yield the entries at `path` in a snapshot; see `TreeSource.list_path`.

    ``restic ls`` garbles names that are not UTF-8, so these are looked up in their folder's tree object.
    """

    def records(arguments: Sequence[str], separator: bytes) -> Iterator[bytes]:
        """Run restic, when the first record is needed, and yield its output split at `separator`."""
        rest = b""
        doing = f"listing snapshot {snapshot_id[:8]}"
        with output_of(launcher, arguments, doing=doing, stall_seconds=stall_seconds) as chunks:
            for chunk in chunks:
                *complete, rest = (rest + chunk).split(separator)
                yield from complete
        yield rest

    def folder_at(folder: str) -> _ListedFolder:
        # lazy: restic only runs if one of the folder's names turns out to be garbled
        nodes = records(["cat", "--no-lock", "tree", f"{snapshot_id}:{folder}"], b'{"name":')
        return _ListedFolder(folder, _exact_names(nodes))

    start_depth = 0 if path == "/" else path.count("/")
    last_folder_by_depth = {start_depth: folder_at(path)}
    arguments = ["ls", "--no-lock", "--json"]
    if recursive:
        arguments.append("--recursive")
    for line in records([*arguments, snapshot_id, path], b"\n"):
        node = json.loads(line.decode()) if line.startswith(b"{") else {}
        if "path" not in node:
            continue
        depth = node["path"].count("/")
        kind = _KINDS.get(node["type"], "special")
        parent = last_folder_by_depth.get(depth - 1)
        exact_path = parent.next_entry_path(node["name"]) if parent else path
        if kind == "directory":
            last_folder_by_depth[depth] = folder_at(exact_path)
        permissions = (node.get("mode", 0) & 0o777, node.get("uid", 0), node.get("gid", 0))
        yield TreeNode(exact_path, kind, node.get("size"), _parse_time(node.get("mtime", "")), *permissions)


def _exact_names(nodes: Iterator[bytes]) -> Iterator[str]:
    """Yield, in order, the real names that ``restic ls`` prints with a replacement character.

    `nodes` are pieces of ``restic cat tree``, such as ``"a.txt","type":"file",...``. They are all read
    before the first name is yielded, so that restic does not stay running.
    """
    names = []
    for node in nodes:
        if match := _NAME.match(node):
            name = _decode_go_escapes(json.loads(match[1]))
            if re.search(f"[{_REPLACED}\udc80-\udcff]", name):
                names.append(name)
    yield from names


def _decode_go_escapes(name: str) -> str:
    """Decode the Go string escapes in a name of a restic tree. Bytes that are not UTF-8 become surrogates."""

    def character(escape: re.Match[str]) -> str:
        if escape[1]:
            return bytes.fromhex(escape[1]).decode(errors="surrogateescape")
        return escape[0].encode().decode("unicode_escape")

    return _GO_ESCAPE.sub(character, name)


def _parse_time(text: str) -> datetime | None:
    try:
        return datetime.fromisoformat(text).astimezone(UTC)
    except ValueError, OverflowError:
        return None
