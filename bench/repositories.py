"""Repositories that are equally expensive for both sides of a comparison."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305
from measure import hasteward

PASSWORD = "correct horse"  # noqa: S105 (of repositories that last minutes)
#: what `restic init` aims at for the derivation of a key
KEY_SECONDS = 0.5


class Sealed:
    """Writes files of a repository: AES-256-CTR, and Poly1305-AES over it."""

    def __init__(self, key: dict[str, object]) -> None:
        mac = key["mac"]
        assert isinstance(mac, dict)
        self._encrypt = base64.b64decode(str(key["encrypt"]))
        self._k, self._r = base64.b64decode(mac["k"]), base64.b64decode(mac["r"])

    def seal(self, document: object) -> bytes:
        nonce = os.urandom(16)
        cipher = Cipher(algorithms.AES(self._encrypt), modes.CTR(nonce)).encryptor()
        hidden = cipher.update(json.dumps(document).encode()) + cipher.finalize()
        once = Cipher(algorithms.AES(self._k), modes.ECB()).encryptor()  # noqa: S305 (of one block)
        return nonce + hidden + Poly1305.generate_tag(self._r + once.update(nonce), hidden)

    def write(self, folder: Path, document: object) -> Path:
        return _store(folder, self.seal(document))


def _store(folder: Path, content: bytes) -> Path:
    """A repository's files are named after their content."""
    file = folder / hashlib.sha256(content).hexdigest()
    file.write_bytes(content)
    return file


def restic(location: Path, *arguments: str) -> str:
    """Run restic, and return what it prints."""
    argv = ["restic", "--no-cache", "-r", str(location), *arguments]
    environment = os.environ | {"RESTIC_PASSWORD": PASSWORD}
    return subprocess.run(argv, env=environment, check=True, capture_output=True, text=True).stdout


@cache
def _usual_key_cost() -> dict[str, int]:
    """Return scrypt's parameters as `restic init` chooses them when this machine is idle.

    restic goes by the clock, so under load its key can be 16 times cheaper. CPU time does not depend on load.
    """
    begun = time.process_time()
    hashlib.scrypt(b"", salt=b"", n=2**15, r=8, p=4, maxmem=2**26)
    seconds_per_pass = (time.process_time() - begun) / 4
    return {"N": 2**15, "r": 8, "p": max(1, round(KEY_SECONDS / seconds_per_pass))}


def create(location: Path) -> Sealed:
    """Create a repository whose key has the usual cost, and return its master key."""
    restic(location, "init")
    master = json.loads(restic(location, "cat", "masterkey"))
    (key_file,) = (location / "keys").iterdir()
    key = json.loads(key_file.read_bytes()) | _usual_key_cost()
    salt = base64.b64decode(key["salt"])
    derived = hashlib.scrypt(PASSWORD.encode(), salt=salt, n=key["N"], r=key["r"], p=key["p"], maxmem=2**26)
    encrypt, k, r = (base64.b64encode(part).decode() for part in (derived[:32], derived[32:48], derived[48:]))
    sealed_master = Sealed({"encrypt": encrypt, "mac": {"k": k, "r": r}}).seal(master)
    key["data"] = base64.b64encode(sealed_master).decode()
    key_file.unlink()
    _store(key_file.parent, json.dumps(key).encode())
    return Sealed(master)


@dataclass(frozen=True, slots=True)
class Repositories:
    """A folder for the repositories of one comparison."""

    folder: Path
    _beginnings: dict[str, Callable[[], None]] = field(default_factory=dict)

    def at(self, name: str) -> dict[str, str]:
        """The environment for the repository `name`, for restic and for us."""
        location = str(self.folder / name)
        return {
            "RESTIC_PASSWORD": PASSWORD,
            "RESTIC_REPOSITORY": location,
            "RESTIC_COMPRESSION": "auto",
            "RESTIC_CACHE_DIR": f"{location}-cache/restic",
            "HASTEWARD_BACKUPS_PATH": location,
            "XDG_CACHE_HOME": f"{location}-cache",
            "XDG_STATE_HOME": f"{location}-state",
        }

    def fresh(self, name: str) -> dict[str, str]:
        """Put the repository back to its beginning, and return its environment.

        All are copies of one repository, so they have the same key and the same chunker. As for a nightly
        backup, each has been used from this machine before: it has the backup of one small file.
        """
        if name in self._beginnings:
            self._beginnings[name]()
        else:
            self._begin(name)
            self._beginnings[name] = self.remembered(name)
        return self.at(name)

    def remembered(self, name: str) -> Callable[[], None]:
        """Return a function that puts the repository and its caches back as they are now."""
        memory = Path(tempfile.mkdtemp(dir=self.folder))
        folders = [folder for folder in self._folders(name) if folder.exists()]
        for folder in folders:
            shutil.copytree(folder, memory / folder.name)

        def put_back() -> None:
            self.forget(name)
            for folder in folders:
                shutil.copytree(memory / folder.name, folder)

        return put_back

    def forget(self, name: str) -> None:
        """Remove the repository and its caches."""
        for folder in self._folders(name):
            shutil.rmtree(folder, ignore_errors=True)

    def _folders(self, name: str) -> list[Path]:
        return [self.folder / f"{name}{suffix}" for suffix in ("", "-cache", "-state")]

    def _begin(self, name: str) -> None:
        empty, small = self.folder / "empty", self.folder / "small"
        if not empty.exists():
            create(empty)
            small.mkdir()
            (small / "file").write_text("small")
        shutil.copytree(empty, self.folder / name)
        where = ("-e", "standalone", "-c", "small", "--db-type", "files", "--via", "env")
        hasteward("backup", *where, f"--path={small}", **self.at(name))


@contextmanager
def repositories() -> Iterator[Repositories]:
    """They are removed at the end."""
    with tempfile.TemporaryDirectory(prefix="hasteward-bench-") as folder:
        yield Repositories(Path(folder))
