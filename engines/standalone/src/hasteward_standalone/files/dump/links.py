"""Finds the symbolic links that lead to data outside the backup.

A link is saved as a link. So when the uploads are on a larger disk and a link leads there, the application
works, and the backups silently lack its data.
"""

from __future__ import annotations

import hashlib
import os
import posixpath
import re
import shlex
from collections.abc import Collection, Mapping, Sequence
from datetime import timedelta
from itertools import islice
from typing import Any, NamedTuple

from hasteward import EngineContext, Gap, HastewardError, Manifest, Place, RestoreSource, Warned, some_of
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.backup import DirectoryBackup
from hasteward_standalone.files.collect.contents import saved_nodes
from hasteward_standalone.files.collect.shell import ask_about_paths, printable_name, resolve_links
from hasteward_standalone.files.dump.gaps import exclude_option

#: In the catalog: digests of the ``ordinary`` links, and of those that have ``replaced`` saved data. Only a
#: link that is in neither has to be looked up in the last backup. ``gone`` has the digests of the top-level
#: files and folders that have lately disappeared, each with the day.
LINKS = "links"
#: A move may span several backups, and the link comes last.
_LONGEST_MOVE = timedelta(days=30)
_RECORDED_GONE = 1000
#: A manifest is read into memory. Further links are looked up each time.
_RECORDED = 100_000
#: a link into these leads to no data: a log that goes to /dev/null, a resolv.conf that is generated
_NO_DATA = re.compile(r"/(dev/(?!shm/)|proc/|sys/|run/(systemd|resolvconf|NetworkManager)/)")
#: Packages and tools such as timedatectl turn files of /etc into links to these directories.
_PACKAGED = re.compile(r"/(usr/share|(usr/)?(lib|lib64|libexec|bin|sbin))/")
#: Nobody keeps data here. That excuses a link from being a gap, unless it has replaced something saved.
_OF_SYSTEM = re.compile(
    r"/(usr/)?$|/(usr/(local/)?)?(share|include|lib|lib32|lib64|libexec|bin|sbin)/|/usr/src/(linux|kernels)"
    r"|/(boot|snap|nix/store|gnu/store|run(?!/media/)|var/(log|cache|lock|run|lib/ca-certificates))/"
    r"|/etc/(ssl/certs|pki/ca-trust|localtime|hosts|resolv\.conf)/"
)
#: the link of a program, as in a virtualenv, or of a choice among packages
_OF_PROGRAM = re.compile(r"/(s?bin|\.bin|etc/alternatives)/[^/]+$")
# shellcheck shell=sh
# shellcheck disable=SC2154  # `ask_about_paths` sets $p
#: Prints ``folder`` or ``file`` if $p has data: a folder that is not known to be empty, or a file that is no
#: program.
_KIND_OF_DATA = r"""if [ -d "$p" ]; then
  first=$(ls -A -- "$p" | grep -v -x 'lost+found' | head -n 1)
  if [ -n "$first" ] || [ ! -r "$p" ]; then printf folder; fi
elif [ -f "$p" ] && [ -s "$p" ]; then
  case $(head -c 4 "$p" | tr -d '\000') in '#!'* | ?ELF) [ -x "$p" ] ;; *) false ;; esac || printf file
fi"""


class _Target(NamedTuple):
    """Where a link leads that is not saved. It `is_excluded` if it is in a saved directory."""

    path: str
    is_excluded: bool


def check_links(
    context: EngineContext,
    where: Place,
    links: Sequence[str],
    folders: Mapping[str, Patterns],
    previous: RestoreSource | None,
    *,
    present: Collection[str],
) -> dict[str, Any]:
    """Report a gap for each symbolic link that leads out of the backup, to data or in place of saved data.

    Return the catalog entry that the next backup compares with. `folders` are the saved directories with
    their exclusions, and `present` the names in the new backup's `file_sizes`. All paths are absolute.
    """
    digests = {link: _digest(link) for link in links}
    outward = _outward_links(context, where, links, folders)
    hiding: dict[str, str] = {}
    gone: dict[str, str] = {}
    if previous is not None:
        recorded = previous.manifest.catalog.get(LINKS, {})
        # The last backup has sorted its links into harmless ones, and those that had replaced data.
        ordinary = set(recorded.get("ordinary", "").split())
        replaced = set(recorded.get("replaced", "").split())
        unsorted = {link: target.path for link, target in outward.items() if digests[link] not in ordinary}
        had_data = replaced | set(recorded.get("gone", ()))
        new = {link for link in unsorted if digests[link] not in had_data}
        harmless = new - _saved_before(context, previous, new)
        hiding = {link: target for link, target in unsorted.items() if link not in harmless}
        gone = _lately_gone(context, previous.manifest, present, ordinary_links=ordinary)
    for link, target in hiding.items():
        text = (
            f"{printable_name(link)} was saved before, and is now a link to"
            f" {printable_name(target)}, which is not saved"
        )
        hint = (
            f"add a --path that holds {shlex.quote(printable_name(target))}; if it needs no backup here, add"
            f" {exclude_option(link)}"
        )
        context.reporter.emit(
            Gap("files.symlink", text, subject=printable_name(link), missing=True, hint=hint)
        )
    not_hiding = {link: outward[link] for link in outward if link not in hiding}
    _report_outside_data(context, where, not_hiding, folders)
    others = sorted(digests[link] for link in links if link not in hiding)
    return {
        "ordinary": " ".join(others[:_RECORDED]),
        "replaced": " ".join(sorted(digests[link] for link in hiding)[:_RECORDED]),
        "gone": gone,
    }


def _report_outside_data(
    context: EngineContext, where: Place, outward: Mapping[str, _Target], saved: Collection[str]
) -> None:
    """Report the data outside the `saved` directories that some of the `outward` links lead to.

    The files of one folder share a gap, because there may be thousands.
    """
    targets = {
        link: target.path
        for link, target in sorted(outward.items())
        if not (target.is_excluded or _belongs_to_system(link, target.path))
    }
    paths = sorted(set(targets.values()))
    kinds = dict(zip(paths, ask_about_paths(context, where, _KIND_OF_DATA, paths), strict=True))
    links_by_folder: dict[str, list[str]] = {}
    for link, target in targets.items():
        # Packages link files of /etc to those that they generate, such as /etc/sgml/catalog.
        is_generated = kinds[target] == "file" and "/etc/" in link and target.startswith("/var/lib/")
        if kinds[target] and not is_generated:
            folder = target if kinds[target] == "folder" else posixpath.dirname(target)
            links_by_folder.setdefault(folder, []).append(link)
    for folder, links in links_by_folder.items():
        unsaved = {targets[link] for link in links}
        names = [*map(printable_name, [folder] if folder in unsaved else sorted(unsaved))]
        text = (
            f"{some_of(names)} {'is' if len(names) == 1 else 'are'} not saved, though a link leads there:"
            f" {some_of([*map(printable_name, links)])}"
        )
        subject = names[0] if len(names) == 1 else printable_name(folder)
        is_one_file = len(names) == 1 and folder not in unsaved and folder != "/"
        how = f"add --path {shlex.quote(names[0])}" if is_one_file else _how_to_save(folder, saved)
        hint = f"{how}; if it needs no backup here, accept the gap"
        # It is not `missing`, because that says that an earlier backup has the data.
        context.reporter.emit(Gap("files.symlink", text, subject=subject, hint=hint))


def _how_to_save(folder: str, saved: Collection[str]) -> str:
    """Return how to save data in `folder`. A --path is not / and not inside another."""
    move = "move the data into a saved directory"
    if folder == "/":
        return move
    option = f"--path {shlex.quote(printable_name(folder))}"
    inner = [f"--path {shlex.quote(printable_name(path))}" for path in saved if path.startswith(f"{folder}/")]
    change = f"replace {' '.join(inner)} with {option}" if inner else f"add {option}"
    return f"{move}, or {change}, which saves that whole folder"


def _belongs_to_system(link: str, target: str) -> bool:
    """Return whether a link leads to what packages install, or to logs, caches and sockets."""
    if _OF_PROGRAM.search(link) or ("/etc/" in link and target.startswith("/usr/")):
        return True
    return _OF_SYSTEM.match(f"{target.rstrip('/')}/") is not None


def _lately_gone(
    context: EngineContext, last: Manifest, present: Collection[str], *, ordinary_links: Collection[str]
) -> dict[str, str]:
    """Return the digests of the top-level paths that have disappeared lately, each with the day.

    They are remembered because moving a folder may span several backups before a link takes its place.
    `present` are the paths in the new backup. The digests in `ordinary_links` were mere links, and had no
    data to lose.
    """
    today = context.clock.now().date()
    missing = (_digest(name) for name in last.file_sizes if name not in present)
    gone = {digest: today.isoformat() for digest in missing if digest not in ordinary_links}
    first_day = (today - _LONGEST_MOVE).isoformat()
    for digest, day in last.catalog.get(LINKS, {}).get("gone", {}).items():
        if day >= first_day:
            gone.setdefault(digest, day)
    return dict(islice(gone.items(), _RECORDED_GONE))


def _digest(path: str) -> str:
    """Return a short hash of a path, which the catalog stores instead of the path."""
    return hashlib.blake2b(path.encode("utf-8", "surrogateescape"), digest_size=5).hexdigest()


def _outward_links(
    context: EngineContext, where: Place, links: Sequence[str], folders: Mapping[str, Patterns]
) -> dict[str, _Target]:
    """Return the links that point to data outside the backup, each with its target.

    The target need not exist, because its disk may be unmounted.
    """
    if not links:
        return {}
    paths = [*folders, *links]
    targets = map(os.path.realpath, paths) if is_here(where) else resolve_links(context, where, paths)
    real = dict(zip(paths, targets, strict=True))

    outward = {}
    for link in links:
        target = real[link]
        is_saved = is_excluded = False
        for folder, exclude in folders.items():
            inside = f"{real[folder]}/"
            if target.startswith(inside) and exclude.matches(target.removeprefix(inside)):
                is_excluded = True
            elif f"{target}/".startswith(inside):
                is_saved = True
        if not is_saved and _may_be_data(link, target):
            outward[link] = _Target(target, is_excluded)
    return outward


def _may_be_data(link: str, target: str) -> bool:
    """Return False for a link into /dev, /proc or the like, or from /etc to a package's file."""
    if "/etc/" in link and _PACKAGED.match(target):
        return False
    return not _NO_DATA.match(target)


def _saved_before(context: EngineContext, previous: RestoreSource, paths: Collection[str]) -> set[str]:
    """Return the `paths` that were files or folders in the last backup.

    If that backup cannot be read, they all count, so that a possible loss is reported.
    """
    saved = DirectoryBackup(previous)
    saved_paths: set[str] = set()
    for folder in saved.sizes:
        wanted = {path for path in paths if path.startswith(f"{folder}/")}
        if not wanted:
            continue
        try:
            nodes = saved_nodes(saved, folder, posixpath.commonpath(list(wanted)), recursive=len(wanted) > 1)
            saved_paths.update(
                node.path for node in nodes if node.path in wanted and node.kind not in {"link", "special"}
            )
        except HastewardError as error:
            text = f"the links in {folder} could not be compared with the last backup: {error.message}"
            context.reporter.emit(Warned("files.not_compared", f"{text}; run `hasteward check`"))
            saved_paths |= wanted
    return saved_paths
