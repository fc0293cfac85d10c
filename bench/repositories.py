"""Repositories that are equally expensive for both sides of a comparison."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305
from measure import hasteward

PASSWORD = "correct horse"  # noqa: S105 (of repositories that last minutes)
#: what `restic init` chooses on an idle machine of today; on a busy one it can be 16 times cheaper
USUAL_KEY_COST = {"N": 2**15, "r": 8, "p": 5}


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


def create(location: Path) -> Sealed:
    """Create a repository whose key has the usual cost, and return its master key."""
    restic(location, "init")
    master = json.loads(restic(location, "cat", "masterkey"))
    (key_file,) = (location / "keys").iterdir()
    key = json.loads(key_file.read_bytes()) | USUAL_KEY_COST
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
        """Make the repository anew, with empty caches, and return its environment.

        All are copies of one repository, so they have the same key and the same chunker.
        """
        model = self.folder / "model"
        if not model.exists():
            self._create_model(model)
        self.forget(name)
        shutil.copytree(model, self.folder / name)
        return self.at(name)

    def forget(self, name: str) -> None:
        """Remove the repository and its caches."""
        for suffix in ("", "-cache", "-state"):
            shutil.rmtree(self.folder / f"{name}{suffix}", ignore_errors=True)

    def _create_model(self, model: Path) -> None:
        """A repository in use has earlier backups, so this one gets the backup of a small file."""
        create(model)
        small = self.folder / "small"
        small.mkdir()
        (small / "file").write_text("small")
        where = ("-e", "standalone", "-c", "small", "--db-type", "files", "--via", "env")
        hasteward("backup", *where, f"--path={small}", **self.at(model.name))


@contextmanager
def repositories() -> Iterator[Repositories]:
    """They are removed at the end."""
    with tempfile.TemporaryDirectory(prefix="hasteward-bench-") as folder:
        yield Repositories(Path(folder))
