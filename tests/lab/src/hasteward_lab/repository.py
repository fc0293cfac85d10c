"""Writes an empty restic repository whose key takes no time to derive.

`restic init` chooses a key that costs every later call half a second, and has no option for less.
"""

from __future__ import annotations

import base64
import hashlib
import json
import secrets
from datetime import UTC, datetime
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305

_DEGREE = 53


def write_repository(location: Path, password: str) -> Path:
    """Like `restic init`, with an id, a master key and a chunker of its own. For tests only."""
    location.mkdir(mode=0o700, parents=True, exist_ok=True)
    for folder in (
        "data",
        "index",
        "keys",
        "locks",
        "snapshots",
        *(f"data/{byte:02x}" for byte in range(256)),
    ):
        (location / folder).mkdir(mode=0o700)
    master, salt = secrets.token_bytes(64), secrets.token_bytes(64)
    parts = {"encrypt": _text(master[:32]), "mac": {"k": _text(master[32:48]), "r": _text(master[48:])}}
    derived = hashlib.scrypt(password.encode(), salt=salt, n=2, r=1, p=1)
    key = json.dumps(
        {"created": datetime.now(UTC).isoformat(), "username": "lab", "hostname": "lab"}
        | {"kdf": "scrypt", "N": 2, "r": 1, "p": 1}
        | {"salt": _text(salt), "data": _text(_sealed(derived, parts))},
        separators=(",", ":"),
    ).encode()
    config = {"version": 2, "id": secrets.token_hex(32), "chunker_polynomial": f"{_polynomial():x}"}
    (location / "keys" / hashlib.sha256(key).hexdigest()).write_bytes(key)
    (location / "config").write_bytes(_sealed(master, config))
    # restic takes the modes of new files from this one
    (location / "config").chmod(0o400)
    return location


def _text(raw: bytes) -> str:
    return base64.b64encode(raw).decode()


def _sealed(key: bytes, document: object) -> bytes:
    """AES-256-CTR, and Poly1305-AES over it."""
    nonce = secrets.token_bytes(16)
    cipher = Cipher(algorithms.AES(key[:32]), modes.CTR(nonce)).encryptor()
    hidden = cipher.update(json.dumps(document).encode())
    pad = Cipher(algorithms.AES(key[32:48]), modes.CTR(nonce)).encryptor().update(bytes(16))
    return nonce + hidden + Poly1305.generate_tag(key[48:] + pad, hidden)


def _polynomial() -> int:
    """A random irreducible polynomial over GF(2). For a prime degree n, those divide x^(2^n) - x."""
    x = 0b10
    while True:
        candidate, power = 1 << _DEGREE | secrets.randbits(_DEGREE) | 1, x
        for _ in range(_DEGREE):
            power = int(f"{power:b}", 4)  # squaring doubles every exponent
            while (excess := power.bit_length() - candidate.bit_length()) >= 0:
                power ^= candidate << excess
        if power == x:
            return candidate
