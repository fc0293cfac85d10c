"""Find the files that restic stumbles over, among those that were added to a repository.

One file in ``keys`` or ``index`` that it cannot read stops every command, one in ``locks`` every backup, and
one in ``snapshots`` every prune. Files in ``data`` that no index names do no harm, and restic passes over
names that are not ids.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import datetime
from typing import Literal

from pydantic import BaseModel, ConfigDict, Field

from hasteward.adapters.restic.messages import parse_snapshots
from hasteward.adapters.restic.process import Launcher
from hasteward.builtin.keys.restic import MOST_KEYS, ResticKeys
from hasteward.domain.errors import HastewardError, RunFailed, WrongPassword

#: the folders whose files restic reads unasked, and what ``restic cat`` calls them
_READ = {"keys": "key", "index": "index", "snapshots": "snapshot", "locks": "lock"}
_NAME = re.compile(rf"(?:{'|'.join(_READ)})/[0-9a-fA-F]{{64}}")
#: the nonce and the signature of an encrypted file
_SHORTEST = 32
_LARGEST_KEY = 64 * 1024
#: of scrypt, N * r * p: restic chooses half a second's worth, and this is about ten seconds
_MOST_WORK = 2**26
_FOREIGN_KEY = re.compile(r"config or key ([0-9a-f]{64}) is damaged")
_TOO_MANY_KEYS = "maximum number of keys"
_FOREIGN = re.compile(r"ciphertext verification failed|nonce is invalid")
_AT_ONCE = 4


class _KeyFile(BaseModel):
    """A key file, as strictly as restic reads it."""

    model_config = ConfigDict(strict=True)

    created: datetime
    username: str = ""
    hostname: str = ""
    kdf: Literal["scrypt"]
    n: int = Field(alias="N", gt=1)
    r: int = Field(gt=0)
    p: int = Field(gt=0)
    #: in base64: 64 bytes, and at least a nonce and a signature
    salt: str = Field(pattern=r"^[A-Za-z0-9+/]{86}==$")
    data: str = Field(pattern=r"^(?:[A-Za-z0-9+/]{4}){11,}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$")


def is_read(name: str) -> bool:
    """Whether restic reads a file of this name, such as ``index/ID``, though nothing refers to it."""
    return bool(_NAME.fullmatch(name))


def is_malformed(name: str, content: Iterable[bytes]) -> bool:
    """Whether no restic can have written it. This needs no password: a file's name is its hash."""
    digest, start = hashlib.sha256(), b""
    for chunk in content:
        digest.update(chunk)
        start = (start + chunk)[:_LARGEST_KEY]
    folder, _, id_ = name.partition("/")
    if digest.hexdigest() != id_ or len(start) < _SHORTEST:
        return True
    if folder != "keys":
        return False
    try:
        key = _KeyFile.model_validate_json(start)
    except ValueError:
        return True
    return key.n.bit_count() != 1 or key.n * key.r * key.p > _MOST_WORK


def foreign(launcher: Launcher, newer: Collection[str], older: Collection[str]) -> list[str]:
    """Those of the well-formed files `newer` that belong to another repository, or to none. `older` are the
    names of all other files. Raises the reason if the repository cannot be opened with any key.
    """
    opening, keys = _keys(launcher, _ids("keys", newer), _ids("keys", older))
    launcher = _trying_first(launcher, opening)
    # every call derives the key anew, so files are asked for one by one only if there is a doubt
    doubted = [f"locks/{one}" for one in _ids("locks", newer)]
    if snapshots := _ids("snapshots", newer):
        listed = launcher.run(
            ["snapshots", "--json", "--no-lock", "--no-cache"], doing="listing the snapshots"
        )
        sound = {one.id for one in parse_snapshots(listed)}
        doubted += [f"snapshots/{one}" for one in snapshots if one not in sound]
    if (indexes := _ids("index", newer)) and _refuses(launcher, "list", "blobs"):
        doubted += [f"index/{one}" for one in indexes]

    def is_foreign(name: str) -> bool:
        folder, _, id_ = name.partition("/")
        try:
            return _refuses(launcher, "cat", _READ[folder], id_)
        except RunFailed:
            if folder == "locks":
                return False  # its run has ended meanwhile
            raise

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        found = [name for name, bad in zip(doubted, pool.map(is_foreign, doubted), strict=True) if bad]
    return [*(f"keys/{one}" for one in keys), *found]


def _ids(folder: str, names: Iterable[str]) -> list[str]:
    return [name.partition("/")[2] for name in names if name.startswith(f"{folder}/")]


def _trying_first(launcher: Launcher, key: str) -> Launcher:
    return replace(launcher, environment={**launcher.environment, "RESTIC_KEY_HINT": key})


def _refuses(launcher: Launcher, *command: str) -> bool:
    """Whether the command meets a file that is not encrypted with the repository's key."""
    try:
        launcher.run([*command, "--json", "--no-lock", "--no-cache"], doing="reading the newer files")
    except RunFailed as error:
        if _FOREIGN.search(error.message):
            return True
        raise
    return False


def _keys(launcher: Launcher, newer: Sequence[str], older: Sequence[str]) -> tuple[str, list[str]]:
    """A key that opens the repository, and the newer ones that do harm: those that our password opens but
    that belong to another repository, and those of other passwords if there are more than restic tries.
    """
    opening: set[str] = set()
    alien: set[str] = set()
    failed: HastewardError = WrongPassword("the repository has no key")
    for key in (*newer, *older):
        if opening and key in older:
            break
        try:
            opening.add(ResticKeys(_trying_first(launcher, key)).current())
        except (RunFailed, WrongPassword) as error:
            failed = error
            if named := _FOREIGN_KEY.search(error.message):
                alien.add(named[1])
            elif isinstance(error, RunFailed) and _TOO_MANY_KEYS not in error.message:
                raise
    if not opening:
        raise WrongPassword("no key that the password opens fits the repository") if alien else failed
    crowded = len({*newer, *older} - alien) > MOST_KEYS
    return min(opening), [one for one in newer if one in alien or (crowded and one not in opening)]
