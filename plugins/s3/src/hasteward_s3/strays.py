"""Find the files that make restic fail, among those that were added to a repository.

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

from hasteward.domain.errors import HastewardError, RunFailed, WrongPassword
from hasteward_commands.keys.restic import MOST_KEYS, ResticKeys
from hasteward_restic.messages import parse_snapshots
from hasteward_restic.process import Launcher

#: the folders whose files restic reads unasked, and what ``restic cat`` calls them
_READ = {"keys": "key", "index": "index", "snapshots": "snapshot", "locks": "lock"}
_NAME = re.compile(rf"(?:{'|'.join(_READ)})/[0-9a-fA-F]{{64}}")
#: the nonce and the signature of an encrypted file
_SHORTEST = 32
_LARGEST_KEY = 64 * 1024
#: of scrypt, N * r * p: restic chooses half a second's worth, and this is about ten seconds
_MAX_SCRYPT_COST = 2**26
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


def is_always_read(name: str) -> bool:
    """Return whether restic reads a file of this name, such as ``index/ID``, though nothing refers to it."""
    return bool(_NAME.fullmatch(name))


def is_malformed(name: str, content: Iterable[bytes]) -> bool:
    """Return whether restic cannot have written this file. No password is needed for that.

    A file's name must be its hash. A key file must also parse, and have plausible scrypt parameters.
    """
    digest = hashlib.sha256()
    start = b""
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
    is_power_of_two = key.n.bit_count() == 1
    return not is_power_of_two or key.n * key.r * key.p > _MAX_SCRYPT_COST


def foreign_files(launcher: Launcher, newer: Collection[str], older: Collection[str]) -> list[str]:
    """Return the names in `newer` that make restic fail although the files are well-formed.

    These are the files that this repository's key cannot decrypt, and the keys that get in the way of opening
    it. `newer` were added after the time to recover to, and `older` are all other files. Raises an error if
    no key opens the repository.
    """
    working_key, harmful_keys = _classify_keys(
        launcher, _ids_in_folder("keys", newer), _ids_in_folder("keys", older)
    )
    launcher = _trying_first(launcher, working_key)
    # every call derives the key anew, so files are asked for one by one only if there is a doubt
    suspects = [f"locks/{file_id}" for file_id in _ids_in_folder("locks", newer)]
    if snapshots := _ids_in_folder("snapshots", newer):
        listed = launcher.run(
            ["snapshots", "--json", "--no-lock", "--no-cache"], doing="listing the snapshots"
        )
        readable = {snapshot.id for snapshot in parse_snapshots(listed)}
        suspects += [f"snapshots/{file_id}" for file_id in snapshots if file_id not in readable]
    indexes = _ids_in_folder("index", newer)
    if indexes and _fails_to_decrypt(launcher, "list", "blobs"):
        suspects += [f"index/{file_id}" for file_id in indexes]

    def is_foreign(name: str) -> bool:
        folder, _, id_ = name.partition("/")
        try:
            return _fails_to_decrypt(launcher, "cat", _READ[folder], id_)
        except RunFailed:
            if folder == "locks":
                return False  # its run has ended meanwhile
            raise

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        unreadable = [name for name, bad in zip(suspects, pool.map(is_foreign, suspects), strict=True) if bad]
    return [f"keys/{key}" for key in harmful_keys] + unreadable


def _ids_in_folder(folder: str, names: Iterable[str]) -> list[str]:
    return [name.partition("/")[2] for name in names if name.startswith(f"{folder}/")]


def _trying_first(launcher: Launcher, key: str) -> Launcher:
    """Return a launcher whose restic tries this key before all others."""
    return replace(launcher, environment={**launcher.environment, "RESTIC_KEY_HINT": key})


def _fails_to_decrypt(launcher: Launcher, *command: str) -> bool:
    """Run a restic command; return whether it fails on a file not encrypted with the repository's key."""
    try:
        launcher.run([*command, "--json", "--no-lock", "--no-cache"], doing="reading the newer files")
    except RunFailed as error:
        if _FOREIGN.search(error.message):
            return True
        raise
    return False


def _classify_keys(launcher: Launcher, newer: Sequence[str], older: Sequence[str]) -> tuple[str, list[str]]:
    """Return the id of a key that opens the repository, and the ids of the newer keys that do harm.

    A key does harm if our password opens it but it belongs to another repository. If there are more keys than
    restic tries, the newer keys of other passwords do harm too.

    `newer` are the ids of the keys added after the time to recover to, and `older` the rest.
    """
    working: set[str] = set()
    foreign_keys: set[str] = set()
    last_error: HastewardError = WrongPassword("the repository has no key")
    for key in (*newer, *older):
        if working and key in older:
            break
        try:
            working.add(ResticKeys(_trying_first(launcher, key)).current())
        except (RunFailed, WrongPassword) as error:
            last_error = error
            if match := _FOREIGN_KEY.search(error.message):
                foreign_keys.add(match[1])
            elif isinstance(error, RunFailed) and _TOO_MANY_KEYS not in error.message:
                raise
    if not working:
        if foreign_keys:
            raise WrongPassword("no key that the password opens fits the repository")
        raise last_error
    has_too_many = len({*newer, *older} - foreign_keys) > MOST_KEYS
    harmful = [key for key in newer if key in foreign_keys or (has_too_many and key not in working)]
    return min(working), harmful
