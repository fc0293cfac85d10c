"""Lists the files of a backup of directories, as a restore would write them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from tarfile import TarInfo

from hasteward import Contents, Item, RestoreSource, TreeNode
from hasteward_standalone.collect.saved import Saved
from hasteward_standalone.facts.patterns import Patterns, escaped

_HARD_LINK = "hard link"
_SIDECAR = re.compile(r"(.*)-(?:wal|shm|journal)", re.DOTALL)
_INTO = ("into",)


def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents:
    """Implements the hook. A place is one full path."""
    saved, names = Saved(source), [name for word in place for name in word.split("/") if name]
    path = "".join(f"/{name}" for name in names)
    items = () if {".", ".."} & set(names) else _items(saved, path, recursive=recursive)
    return Contents(
        "files", (path,) if path else (), items, ("include_path", *_INTO), ordered=bool(saved.tree)
    )


def _is_in(path: str, folder: str) -> bool:
    return f"{path}/".startswith(f"{folder}/")


def _items(saved: Saved, path: str, *, recursive: bool) -> Iterator[Item]:
    roots = sorted(root for root in saved.sizes if _is_in(root, path) or _is_in(path, root))
    if path and roots and not _is_in(path, roots[0]):
        yield Item(path, "directory", (path,), opens=True, note="only directories in it were saved")
    for root in roots:
        folder = _Folder(saved, root)
        yield folder.itself()
        if _is_in(path, root):
            yield from folder.items(path, recursive=recursive)
        elif recursive:
            yield from folder.items(root, recursive=True)


class _Folder:
    """One of the saved directories."""

    def __init__(self, saved: Saved, root: str) -> None:
        self._saved, self._root = saved, root
        # a restore refuses the cluster's --exclude-path if that is in none of its directories
        alone = all(Patterns.of([pattern], root) for pattern in saved.source.manifest.excluded)
        self._paths = (root,) if alone else tuple(saved.sizes)
        self._as_files = set(saved.catalog.get("sqlite_as_files") or ())

    def itself(self) -> Item:
        root, restore = self._root, {"path": self._paths}
        if self._paths != (root,):
            restore["include_path"] = (f"{escaped(root)}/*",)
        size = self._saved.sizes[root], "disk" if self._saved.tree else "dump"
        return Item(root, "directory", (root,), *size, opens=True, restore=restore, offers=_INTO)

    def items(self, path: str, *, recursive: bool) -> Iterator[Item]:
        """The directories down to `path`, itself, and what is in it."""
        above = path
        while len(above := above.rpartition("/")[0]) > len(self._root):
            yield self._item(TreeNode(above, "directory", None, None))
        for node in saved_nodes(self._saved, self._root, path, recursive=recursive):
            database = sidecar[1] if (sidecar := _SIDECAR.fullmatch(node.path)) else ""
            if database in self._as_files:
                yield self._item(node, "restored with its database")
            elif node.kind == _HARD_LINK:
                yield self._item(node._replace(kind="file"), "a hard link, restored only with its other name")
            elif node.path != self._root and database not in self._saved.copies:
                yield self._item(node)

    def _item(self, node: TreeNode, obstacle: str = "") -> Item:
        return Item(
            node.path.rpartition("/")[2],
            node.kind,
            (node.path,),
            self._saved.copies.get(node.path, node.size),
            "file",
            modified=node.modified,
            opens=node.kind == "directory",
            note=obstacle,
            restore=None if obstacle else {"path": self._paths, "include_path": (escaped(node.path),)},
            offers=() if obstacle else _INTO,
        )


def saved_nodes(saved: Saved, root: str, path: str, *, recursive: bool) -> Iterator[TreeNode]:
    """`path` and what is in it, as the backup has them. `root` is the saved directory that it is in."""
    if saved.tree:
        stored = saved.place(root)
        for node in saved.tree.list_path(stored + path.removeprefix(root), recursive=recursive):
            yield node if stored == root else node._replace(path=root + node.path.removeprefix(stored))
        return
    # a tar has no index
    for _, chunks in saved.read([root]):
        for entry in saved.entries(root, chunks):
            name = f"{root}/{entry.path}".rstrip("/")
            if _is_in(name, path) if recursive else path in {name, name.rpartition("/")[0]}:
                yield _node(name, entry.header)


def _node(path: str, header: TarInfo) -> TreeNode:
    kinds = {"file": header.isreg, "directory": header.isdir, "link": header.issym, _HARD_LINK: header.islnk}
    kind = next((kind for kind, applies in kinds.items() if applies()), "special")
    try:
        modified = datetime.fromtimestamp(header.mtime, UTC)
    except (ValueError, OverflowError, OSError):
        modified = None
    return TreeNode(path, kind, header.size if kind == "file" else None, modified)
