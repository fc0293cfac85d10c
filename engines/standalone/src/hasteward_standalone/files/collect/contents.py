"""Lists the files of a backup of directories, as a restore would write them."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from datetime import UTC, datetime
from tarfile import TarInfo

from hasteward import Contents, Item, RestoreSource, TreeNode
from hasteward_standalone.facts.patterns import Patterns, escaped
from hasteward_standalone.files.collect.backup import DirectoryBackup
from hasteward_standalone.files.plan.scope import SIDECARS

_HARD_LINK = "hard link"
_INTO = ("into",)


def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents:
    """List the files of a backup for ``hasteward ls``. The words of `place` form one absolute path."""
    saved = DirectoryBackup(source)
    names = [name for name in "/".join(place).split("/") if name]
    path = "".join(f"/{name}" for name in names)
    has_dots = "." in names or ".." in names
    items = () if has_dots else _items(saved, path, recursive=recursive)
    listed_place = (path,) if path else ()
    # The tuple names the options with which a restore selects a part of this backup.
    return Contents("files", listed_place, items, ("include_path", *_INTO), ordered=bool(saved.tree))


def _is_at_or_below(path: str, folder: str) -> bool:
    return f"{path}/".startswith(f"{folder}/")


def _items(saved: DirectoryBackup, path: str, *, recursive: bool) -> Iterator[Item]:
    """Yield the listing for `path`, from the saved directories that contain it or lie below it."""
    roots = sorted(root for root in saved.paths if _is_at_or_below(root, path) or _is_at_or_below(path, root))
    if path and roots and not _is_at_or_below(path, roots[0]):
        yield Item(path, "directory", (path,), opens=True, note="only some paths in it were saved")
    for root in roots:
        if root in saved.files:
            yield _file_item(saved, root)
            continue
        folder = _DirectoryListing(saved, root)
        yield folder.root_item()
        if _is_at_or_below(path, root):
            yield from folder.items(path, recursive=recursive)
        elif recursive:
            yield from folder.items(root, recursive=True)


def _file_item(saved: DirectoryBackup, path: str) -> Item:
    """Return the item for a single file, with the options that restore it alone."""
    real, size, _ = saved.files[path]
    if saved.tree:
        nodes = list(saved.tree.list_path(real))
    else:
        nodes = []
        for entry in saved.file_entries(path, ""):
            nodes.append(_node_from_tar_header(path, entry.header))
            deque(entry.content, maxlen=0)  # a database's copy is a section, which must be read to its end
    modified = nodes[-1].modified
    return Item(
        path, "file", (path,), size, "file", modified=modified, restore={"path": (path,)}, offers=_INTO
    )


class _DirectoryListing:
    """Builds the listing of one saved directory, with the options that restore each item."""

    def __init__(self, saved: DirectoryBackup, root: str) -> None:
        """Prepare to list the saved directory `root`, and choose the ``--path`` values that restore it."""
        self._saved = saved
        self._root = root
        # A restore refuses an --exclude-path that is in none of its directories. So if an exclusion of the
        # backup lies outside `root`, the restore has to name all saved directories.
        restores_alone = all(Patterns.of([pattern], root) for pattern in saved.source.manifest.excluded)
        self._paths = (root,) if restores_alone else tuple(saved.paths)
        self._sqlite_saved_as_files = set(saved.catalog.get("sqlite_as_files") or ())

    def root_item(self) -> Item:
        """Return the item for the saved directory itself, with the options that restore it alone."""
        root = self._root
        restore = {"path": self._paths}
        # If --path has to name other directories too, --include-path narrows the restore to this directory.
        if self._paths != (root,):
            restore["include_path"] = (f"{escaped(root)}/*",)
        size = self._saved.sizes[root]
        size_kind = "disk" if self._saved.tree else "dump"
        return Item(root, "directory", (root,), size, size_kind, opens=True, restore=restore, offers=_INTO)

    def items(self, path: str, *, recursive: bool) -> Iterator[Item]:
        """Yield the parent directories of `path`, then `path` itself and its contents.

        The sidecars (-wal, -shm, -journal) of a SQLite database with a consistent copy are hidden, because a
        restore does not write them.
        """
        parent = path.rpartition("/")[0]
        while len(parent) > len(self._root):
            yield self._item(TreeNode(parent, "directory", None, None))
            parent = parent.rpartition("/")[0]
        for node in saved_nodes(self._saved, self._root, path, recursive=recursive):
            database = node.path.rpartition("-")[0] if node.path.endswith(SIDECARS) else ""
            if database in self._sqlite_saved_as_files:
                yield self._item(node, "restored with its database")
            elif node.kind == _HARD_LINK:
                yield self._item(node._replace(kind="file"), "a hard link, restored only with its other name")
            elif node.path != self._root and database not in self._saved.copies:
                yield self._item(node)

    def _item(self, node: TreeNode, obstacle: str = "") -> Item:
        """Convert a node into a listing item. An `obstacle` says why it cannot be restored by itself."""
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


def saved_nodes(saved: DirectoryBackup, root: str, path: str, *, recursive: bool) -> Iterator[TreeNode]:
    """Yield `path` and its contents from a backup. `root` is the saved directory that contains `path`."""
    if saved.tree:
        # A restic tree has the directory under its path with links resolved, so the paths are translated.
        stored = saved.place(root)
        for node in saved.tree.list_path(stored + path.removeprefix(root), recursive=recursive):
            yield node if stored == root else node._replace(path=root + node.path.removeprefix(stored))
        return
    # a tar has no index
    for _, chunks in saved.read([root]):
        for entry in saved.entries(root, chunks):
            name = f"{root}/{entry.path}".rstrip("/")
            is_listed = _is_at_or_below(name, path) if recursive else path in {name, name.rpartition("/")[0]}
            if is_listed:
                yield _node_from_tar_header(name, entry.header)


def _node_from_tar_header(path: str, header: TarInfo) -> TreeNode:
    kinds = {"file": header.isreg, "directory": header.isdir, "link": header.issym, _HARD_LINK: header.islnk}
    kind = next((kind for kind, applies in kinds.items() if applies()), "special")
    try:
        modified = datetime.fromtimestamp(header.mtime, UTC)
    except ValueError, OverflowError, OSError:
        modified = None
    return TreeNode(path, kind, header.size if kind == "file" else None, modified)
