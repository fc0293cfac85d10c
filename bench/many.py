"""What a repository of many backups costs to look through: `get backups` and the plan of `prune`.

Restic would need an hour to make them, so their snapshots are written here, with its key and in its format.

usage: many.py [--backups N]       each has a manifest: that is twice as many snapshots
"""

from __future__ import annotations

import argparse
import base64
import hashlib
import json
import os
import subprocess
import tempfile
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305
from measure import hasteward, machine

from hasteward.domain.snapshots.listing import PROOF, SnapshotTags, manifest_path

CLUSTERS = 20
_IDS = ("id", "short_id")
APART = timedelta(hours=6)


class Sealed:
    """Writes files of a repository: AES-256-CTR, and Poly1305-AES over it."""

    def __init__(self, key: dict[str, object]) -> None:
        mac = key["mac"]
        assert isinstance(mac, dict)
        self._encrypt = base64.b64decode(str(key["encrypt"]))
        self._k, self._r = base64.b64decode(mac["k"]), base64.b64decode(mac["r"])

    def write(self, folder: Path, document: object) -> Path:
        """Under the name that its content gives it."""
        nonce = os.urandom(16)
        cipher = Cipher(algorithms.AES(self._encrypt), modes.CTR(nonce)).encryptor()
        hidden = cipher.update(json.dumps(document).encode()) + cipher.finalize()
        once = Cipher(algorithms.AES(self._k), modes.ECB()).encryptor()  # noqa: S305 (of one block)
        content = nonce + hidden + Poly1305.generate_tag(self._r + once.update(nonce), hidden)
        file = folder / hashlib.sha256(content).hexdigest()
        file.write_bytes(content)
        return file


def fill(location: Path, count: int, restic: Callable[..., str]) -> None:
    """So many proven backups of some clusters, one every few hours."""
    restic("init", "--quiet")
    restic("backup", "--quiet", "--stdin-filename", "x", "--stdin-from-command", "--", "date")
    (model,) = json.loads(restic("snapshots", "--json"))
    key = Sealed(json.loads(restic("cat", "masterkey")))
    now, path = datetime.now(UTC).replace(microsecond=0), "db/pg/pgdumpall.sql"
    for number in range(count):
        time = (now - APART * (number // CLUSTERS)).isoformat()
        model |= {"time": time, "hostname": "hasteward"}
        model["summary"]["backup_start"] = time
        for kind, place in (("manifest", manifest_path(path)), ("backup", path)):
            tags = SnapshotTags("cnpg", f"pg-{number % CLUSTERS}", "db", kind, run=f"{number:x}", proof=PROOF)
            snapshot = model | {"paths": [f"/{place}"], "tags": tags.pairs()}
            key.write(location / "snapshots", {name: snapshot[name] for name in snapshot if name not in _IDS})


def main() -> None:
    """Print a line for each command, the second time it is asked: restic has its cache then."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--backups", type=int, default=5_000)
    count = parser.parse_args().backups
    with tempfile.TemporaryDirectory(prefix="hasteward-many-") as folder:
        location = Path(folder, "repository")
        own = {"RESTIC_PASSWORD": "bench", "RESTIC_REPOSITORY": str(location), "HOME": folder}
        environment = os.environ | own

        def restic(*arguments: str) -> str:
            done = subprocess.run(
                ["restic", *arguments], env=environment, check=True, capture_output=True, text=True
            )
            return done.stdout

        fill(location, count, restic)
        print(f"{count} backups of {CLUSTERS} clusters, {2 * count} snapshots; {machine()}")
        for words in (["get", "backups"], ["prune", "--dry-run"]):
            for _ in range(2):
                taken = hasteward(*words, HASTEWARD_BACKUPS_PATH=str(location), **own)
            used = f"{taken.wall:.2f} s, of that {taken.cpu:.2f} s ours, {taken.mib:.0f} MiB"
            print(f"{' '.join(words):<16} {used}")


if __name__ == "__main__":
    main()
