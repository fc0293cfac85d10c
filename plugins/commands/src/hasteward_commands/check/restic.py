"""Check a repository with restic, and interpret its findings."""

from __future__ import annotations

import functools
import operator
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace

from hasteward.adapters.location import local_path, redact_location
from hasteward.domain.errors import (
    DependencyError,
    HastewardError,
    PermissionDenied,
    RepositoryMissing,
    WrongPassword,
)
from hasteward_commands.check.undelivered_files import messages, undelivered
from hasteward_restic.disk import disk_of
from hasteward_restic.failures import UNREACHABLE
from hasteward_restic.process import Launcher, Query, ResticStalled

_ID = "[0-9a-f]{64}"
#: lines that are not findings: advice and retries
_NOT_A_FINDING = re.compile(
    r"The repository |restic repair |Damaged pack files|Load\(|Fatal: repository contains"
)
_PACK = re.compile(rf"pack ({_ID})(:| contains)(?: unexpected file size: got (\d+))?")
_BLOB = re.compile(rf"\bblob ({_ID}): ")
_TREE = re.compile(r"error for tree ([0-9a-f]{8})")
_SNAPSHOT = re.compile(r"failed to load snapshot ([0-9a-f]{8})")
#: the beginning of the name of a file in data/ that restic has complained about
_DATA_FILE = re.compile(r"(?:\bpack |<data/)([0-9a-f]{2})[0-9a-f]{8}")
#: what backends answer if a file may not be read: for lack of permission, or because it is in cold storage
_WITHHELD = re.compile(
    r"permission denied|operation not permitted|Access ?Denied|Unauthorized|Forbidden|\(40[13]\)"
    r"|AuthorizationFailure|AuthorizationPermissionMismatch|token (?:has|is) expired"
    r"|Access Key Id you provided|request signature we calculated"
    r"|InvalidObjectState|not valid for the (?:current state|object's)",
    re.IGNORECASE,
)
_NO_INDEX = "error loading index"
#: check at most this many lock files; there are rarely more
_MAX_LOCKS = 8
_DAMAGED_KEY = re.compile(r"LoadKey\(\) failed: .*<key/([0-9a-f]+)>")


@dataclass(frozen=True, slots=True)
class Findings:
    """Restic's findings. `messages` are its own texts, the other fields say what is damaged.

    `snapshots` and `trees` are the first eight characters of ids. `packs` maps each damaged or missing pack
    to the number of bytes that are left of it; `broken` are those that still exist. `no_index` means that the
    index is damaged, so restic finds nothing in the repository. `undelivered` are files that the backend
    lists but does not deliver, for example ``data/3f…``; the check ends at such a file. `suspects` are
    the first two characters of the names of all files in data/ that restic has complained about.
    """

    messages: tuple[str, ...] = ()
    snapshots: frozenset[str] = frozenset()
    trees: frozenset[str] = frozenset()
    blobs: frozenset[str] = frozenset()
    packs: Mapping[str, int] = field(default_factory=dict)
    broken: frozenset[str] = frozenset()
    no_index: bool = False
    undelivered: frozenset[str] = frozenset()
    suspects: frozenset[str] = frozenset()

    def __or__(self, other: Findings) -> Findings:
        """Merge the findings of two checks, without repeating messages."""
        return Findings(
            messages=tuple(dict.fromkeys(self.messages + other.messages)),
            snapshots=self.snapshots | other.snapshots,
            trees=self.trees | other.trees,
            blobs=self.blobs | other.blobs,
            packs={**self.packs, **other.packs},
            broken=self.broken | other.broken,
            no_index=self.no_index or other.no_index,
            undelivered=self.undelivered | other.undelivered,
            suspects=self.suspects | other.suspects,
        )


@dataclass(frozen=True, slots=True)
class AccessDamage:
    """Damaged key and lock files, by their ids. They can also make the backups inaccessible."""

    keys: tuple[str, ...]
    locks: tuple[str, ...]


def examine(
    launcher: Launcher, subsets: Sequence[str], tell: Callable[[int], None]
) -> tuple[AccessDamage, Findings]:
    """Check the structure, and read `subsets` of the data: ``3/30``, ``1/1`` for all, "" for none.

    Return the damaged key and lock files, and restic's findings. `tell` receives the bytes transferred.

    The check takes no lock: a read-only repository cannot store one, a check can take hours in which backups
    must still work, and a killed check must not leave one behind. Files that a prune removes meanwhile look
    like damage; see `PruneWatch`. Raises an error if it could not be completed, or may not read a file.
    """
    with closing(_start_listing(launcher, "locks")) as locks:
        access = _check_access_files(launcher, locks)
    findings = functools.reduce(operator.or_, (_check_subset(launcher, subset, tell) for subset in subsets))
    return access, findings


class PruneWatch:
    """Notices whether a prune has been at work in the repository since this object was made."""

    def __init__(self, launcher: Launcher) -> None:
        self._launcher = launcher
        disk = disk_of(launcher.location)
        self._was_rebuilding_index = bool(disk and disk.may_lack_index())
        self._files = self._list_files()

    def has_pruned(self) -> bool:
        """Return whether a snapshot or an index file has gone; a prune removes them before any data."""
        return self._was_rebuilding_index or not self._files <= self._list_files()

    def _list_files(self) -> set[bytes]:
        with (
            closing(_start_listing(self._launcher, "index")) as index,
            closing(_start_listing(self._launcher, "snapshots")) as snapshots,
        ):
            return {*index.answer().split(), *snapshots.answer().split()}


def _start_listing(launcher: Launcher, kind: str) -> Query:
    return Query(launcher, ["list", kind, "--no-lock"], doing=f"listing the files in {kind}")


def _check_subset(launcher: Launcher, subset: str, tell: Callable[[int], None]) -> Findings:
    """Run ``restic check`` on one subset of the data ("" for the structure only), and return its findings.

    Denied access and an unreachable backend raise an error, so that they are not mistaken for damage.
    """
    doing = f"checking {redact_location(launcher.location)}"
    reading = ["--read-data-subset", subset] if subset else []
    process = launcher.start(["check", "--json", "--no-lock", *reading])
    try:
        outcome = process.wait_finished(launcher.patience, tell)
        if outcome.status == 0:
            return Findings()
        stderr = process.redact(process.stderr_text())
        complaints = list(_complaints(stderr))
        if outcome.status != 1 or not complaints:
            raise process.failure(doing, launcher.location)
    except ResticStalled:
        stalled = process.stall_error(doing, launcher.patience)
        return _undelivered_findings(launcher, process.redact(process.stderr_text()), stalled)
    finally:
        process.end(0)
    # restic also calls files missing whose directory it may not read, so none of its findings can be trusted
    _require_allowed(launcher.location, complaints)
    network_errors = [text for text in complaints if UNREACHABLE.search(text)]
    if network_errors:
        error = DependencyError(
            f"{doing} was not completed, so its state is not known: {network_errors[0]}",
            hint="run it again when the repository can be reached",
            code="check.unread",
        )
        return _undelivered_findings(launcher, stderr, error)
    findings = parse(complaints, outcome.stdout)
    # later checks read again the packs whose names begin with these two characters
    suspects = set(_DATA_FILE.findall("\n".join(messages(stderr))))
    suspects.update(pack[:2] for pack in findings.broken)
    return replace(findings, suspects=frozenset(suspects))


def _require_allowed(location: str, complaints: Iterable[str]) -> None:
    """Raise PermissionDenied if restic complains of a file that it may not read, which is not damage."""
    denials = [text for text in complaints if _WITHHELD.search(text)]
    if denials:
        raise PermissionDenied(
            f"a file in {redact_location(location)} may not be read, so its state is not known: {denials[0]}",
            hint="give these credentials permission to read every file of the repository, then check again",
            code="check.denied",
        )


def _undelivered_findings(launcher: Launcher, stderr: str, error: HastewardError) -> Findings:
    """Return findings for the files that the backend lists but does not deliver.

    This is damage only if certain files fail and others do not; otherwise `error` is raised.
    """
    files = undelivered(launcher, stderr, error)
    _require_allowed(launcher.location, (f"{name}: {answer}" for name, answer in files.items()))
    complaints = (
        f"{name}: the backend does not deliver this file: {answer}" for name, answer in files.items()
    )
    no_index = any(name.startswith("index/") for name in files)
    suspects = frozenset(_DATA_FILE.findall(" ".join(f"<{name}>" for name in files)))
    return Findings(tuple(complaints), no_index=no_index, undelivered=frozenset(files), suspects=suspects)


def _complaints(stderr: str) -> Iterator[str]:
    """Yield the messages of ``restic check`` that report a problem, without its advice and retries."""
    for message in messages(stderr):
        text = " ".join(message.split())
        if text and not _NOT_A_FINDING.match(text):
            yield text


def parse(complaints: Iterable[str], answer: bytes = b"") -> Findings:
    """Work out from the messages of ``restic check`` which packs, blobs, trees and snapshots are damaged.

    Samples: ``pack ID: unexpected file size: got 100``, ``pack ID contains ... blob ID: ...``,
    ``error for tree 1a2b3c4d``. `answer` is restic's stdout, which also lists damaged packs.
    """
    snapshots: set[str] = set()
    trees: set[str] = set()
    blobs: set[str] = set()
    broken = frozenset(re.findall(_ID, answer.decode("utf-8", "replace")))
    packs = dict.fromkeys(broken, 0)
    partly_damaged: set[str] = set()
    complaints = tuple(complaints)
    for text in complaints:
        snapshots.update(_SNAPSHOT.findall(text))
        trees.update(_TREE.findall(text))
        if match := _PACK.match(text):
            pack, separator, bytes_left = match.groups()
            if separator == ":":
                packs[pack] = int(bytes_left or 0)
            else:
                # restic has read its blobs one by one; if none is damaged, only the pack's header is
                partly_damaged.add(pack)
                blobs.update(_BLOB.findall(text))
    return Findings(
        messages=complaints,
        snapshots=frozenset(snapshots),
        trees=frozenset(trees),
        blobs=frozenset(blobs),
        packs={pack: size for pack, size in packs.items() if pack not in partly_damaged},
        broken=broken,
        no_index=any(_NO_INDEX in text for text in complaints),
    )


def damage_preventing_open(error: HastewardError, location: str) -> str:
    """Describe the damage that keeps the repository from opening; "" if `error` has another cause."""
    if _WITHHELD.search(error.message) or UNREACHABLE.search(error.message):
        return ""
    damage = re.search(r"config or key \w+ is damaged|LoadRaw\(<key/\w+>\)|<config/", error.message)
    if damage:
        what = "a file in keys/ is damaged" if "<key" in damage[0] else "the file config is damaged"
        return f"{what} ({error.message})"
    path = local_path(location)
    if path is None or not any((path / "data").glob("*/*")):
        return ""
    if isinstance(error, RepositoryMissing):
        return f"the file config is missing in {path}, although there is data"
    if isinstance(error, WrongPassword) and not any((path / "keys").glob("*")):
        return f"there is no file in {path / 'keys'}, although there is data"
    return ""


def _check_access_files(launcher: Launcher, locks: Query) -> AccessDamage:
    """Check the key and lock files, which restic's own check does not read.

    A damaged key file can make the repository inaccessible, even if the key of our password is intact. A
    damaged lock file makes every backup fail until it is removed.
    """
    process = launcher.start(["key", "list", "--json", "--no-lock"])
    with ExitStack() as stack:
        stack.callback(process.end, 0)
        queries = []
        for lock in locks.answer().decode().split()[:_MAX_LOCKS]:
            query = Query(launcher, ["cat", "lock", lock, "--no-lock"], doing=f"reading lock {lock}")
            queries.append((lock, stack.enter_context(closing(query))))
        damaged = tuple(lock for lock, query in queries if _is_damaged(query))
        try:
            process.wait_finished(launcher.patience)
        except ResticStalled:
            raise process.stall_error("listing the keys", launcher.patience) from None
        stderr = process.redact(process.stderr_text())
        _require_allowed(
            launcher.location, (line for line in stderr.splitlines() if _DAMAGED_KEY.search(line))
        )
        return AccessDamage(tuple(_DAMAGED_KEY.findall(stderr)), damaged)


def _is_damaged(lock: Query) -> bool:
    """Return whether reading a lock file failed because of damage, and not because it was removed."""
    try:
        lock.answer()
    except HastewardError as error:
        return "invalid data" in error.message or "ciphertext" in error.message
    return False
