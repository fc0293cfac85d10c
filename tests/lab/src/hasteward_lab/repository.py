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
    """Create a repository like `restic init`, with a random ID, master key and chunker polynomial.

    The key derivation is deliberately weak, so this is for tests only.
    """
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
    master_key_json = {
        "encrypt": _base64(master[:32]),
        "mac": {"k": _base64(master[32:48]), "r": _base64(master[48:])},
    }
    derived = hashlib.scrypt(password.encode(), salt=salt, n=2, r=1, p=1)
    key = json.dumps(
        {"created": datetime.now(UTC).isoformat(), "username": "lab", "hostname": "lab"}
        | {"kdf": "scrypt", "N": 2, "r": 1, "p": 1}
        | {"salt": _base64(salt), "data": _base64(_encrypt(derived, master_key_json))},
        separators=(",", ":"),
    ).encode()
    config = {"version": 2, "id": secrets.token_hex(32), "chunker_polynomial": f"{_polynomial():x}"}
    (location / "keys" / hashlib.sha256(key).hexdigest()).write_bytes(key)
    (location / "config").write_bytes(_encrypt(master, config))
    # restic takes the modes of new files from this one
    (location / "config").chmod(0o400)
    return location


def _base64(raw: bytes) -> str:
    return base64.b64encode(raw).decode()


def _encrypt(key: bytes, document: object) -> bytes:
    """Encrypt a JSON document in restic's format: nonce, AES-256-CTR ciphertext, Poly1305-AES tag.

    `key` consists of the encryption key (32 bytes) and the MAC keys k and r (16 bytes each).
    """
    nonce = secrets.token_bytes(16)
    cipher = Cipher(algorithms.AES(key[:32]), modes.CTR(nonce)).encryptor()
    ciphertext = cipher.update(json.dumps(document).encode())
    pad = Cipher(algorithms.AES(key[32:48]), modes.CTR(nonce)).encryptor().update(bytes(16))
    return nonce + ciphertext + Poly1305.generate_tag(key[48:] + pad, ciphertext)


def _polynomial() -> int:
    """Return a random irreducible polynomial over GF(2) for restic's chunker, one bit per coefficient.

    A polynomial of prime degree n is irreducible if it divides x^(2^n) - x. So x is squared n times modulo
    the candidate, and must come out as x again.
    """
    x = 0b10
    while True:
        candidate = 1 << _DEGREE | secrets.randbits(_DEGREE) | 1
        power = x
        for _ in range(_DEGREE):
            # Squaring doubles every exponent, and so does reading the binary digits in base 4.
            power = int(f"{power:b}", 4)
            while power.bit_length() >= candidate.bit_length():
                power ^= candidate << (power.bit_length() - candidate.bit_length())
        if power == x:
            return candidate
