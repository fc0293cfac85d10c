"""Where a restic comes from. Each source checks a signature or a checksum before anything is run."""

from __future__ import annotations

import hashlib
import http.client
import os
import re
import shutil
import urllib.request
from dataclasses import dataclass
from pathlib import Path

from hasteward.adapters.programs import run_program
from hasteward.domain.errors import DependencyError, InvalidInput, Unproven
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.text import without_passwords

BY_HAND = "give a file of restic's releases, 0.17 or newer and not 0.18.0, with --from and --sha256"
_TIMEOUT_SECONDS = 900
_STALL_SECONDS = 60
#: restic has about 30 MiB
_MAX_BYTES = 256 * 1024 * 1024
#: Only these variables are passed to a download, because the others may hold passwords.
_PASSED_VARIABLES = re.compile(r"PATH|HOME|TMPDIR|SSL_CERT_(FILE|DIR)|(?i:(https?|no)_proxy)")


def has_archive() -> bool:
    """Return whether restic can be fetched from the distribution's package archive, with apt and dpkg."""
    return bool(shutil.which("apt-get") and shutil.which("dpkg"))


@dataclass(frozen=True, slots=True)
class DistributionPackage:
    """The package in the development release of this distribution."""

    def __str__(self) -> str:
        return "download the distribution's newest package of restic; apt checks its signature"

    def fetch(self, folder: Path) -> Path:
        """Download and unpack the package in `folder`, and return the path of the restic binary."""
        script = Path(__file__).with_name("fetch-restic")
        update = Hint(
            "let the restic on PATH download its newest release: ",
            Suggestion("install-restic", self_update=True),
        )
        hint = update + "\nor " + BY_HAND if shutil.which("restic") else BY_HAND
        return _run_download(
            folder / "bin" / "restic", ["sh", str(script), str(folder)], "the download by apt", hint
        )


@dataclass(frozen=True, slots=True)
class SelfUpdate:
    """The newest release, downloaded by ``self-update`` of the restic binary at the path `old`."""

    old: str

    @classmethod
    def on_path(cls) -> SelfUpdate:
        """Return a source that uses the restic on PATH, of any version, or raise DependencyError."""
        old = shutil.which("restic")
        if old is None:
            raise DependencyError(
                "no restic is on PATH that could update", hint=BY_HAND, code="restic.missing"
            )
        return cls(old)

    def __str__(self) -> str:
        return f"let {self.old} download the newest release; it checks the signature"

    def fetch(self, folder: Path) -> Path:
        """Let the old restic download the newest release into `folder`, and return the new binary's path."""
        new = folder / "restic"
        return _run_download(
            new, [self.old, "self-update", "--output", str(new)], f"{self.old} self-update", BY_HAND
        )


@dataclass(frozen=True, slots=True)
class ChecksummedFile:
    """A file or an http(s) URL, with its SHA-256."""

    place: str
    digest: str

    def __str__(self) -> str:
        return f"read {self._redacted_place}, and compare its checksum"

    @property
    def _redacted_place(self) -> str:
        # the query of a URL may be a signature that grants access
        return without_passwords(self.place.partition("?")[0])

    def fetch(self, folder: Path) -> Path:
        """Read the file, verify its checksum, unpack it into `folder`, and return the binary's path."""
        content = self._download() if re.match("https?://", self.place) else self._read()
        actual = hashlib.sha256(content).hexdigest()
        if actual != self.digest:
            raise Unproven(
                f"{self._redacted_place} has the checksum {actual}, not {self.digest}",
                hint="download it again, and take the line of this very file from SHA256SUMS",
                code="restic.checksum",
            )
        try:
            if content.startswith(b"BZh"):
                import bz2  # missing in a Python that was built without libbz2

                content = bz2.decompress(content)
        except (OSError, ValueError, ImportError) as error:
            raise InvalidInput(
                f"{self._redacted_place} cannot be unpacked: {error}", code="restic.file"
            ) from error
        (folder / "restic").write_bytes(content)
        return folder / "restic"

    def _read(self) -> bytes:
        try:
            with Path(self.place).expanduser().open("rb") as file:
                return file.read(_MAX_BYTES)
        except OSError as error:
            raise InvalidInput(
                f"{self._redacted_place} cannot be read: {error.strerror}", code="restic.file"
            ) from error

    def _download(self) -> bytes:
        try:
            with urllib.request.urlopen(self.place, timeout=_STALL_SECONDS) as answer:  # noqa: S310 (http or https)
                return bytes(answer.read(_MAX_BYTES))
        except (OSError, http.client.HTTPException, ValueError) as error:
            if isinstance(error, urllib.request.HTTPError):
                error.close()
            # the text of the other errors may quote the URL
            reason = getattr(error, "reason", error) if isinstance(error, OSError) else type(error).__name__
            raise DependencyError(
                f"{self._redacted_place} cannot be downloaded: {reason}", code="restic.fetch"
            ) from None


ResticSource = DistributionPackage | SelfUpdate | ChecksummedFile


def _run_download(file: Path, argv: list[str], description: str, hint: str) -> Path:
    """Run the download command `argv`, and return `file`, which the command must create.

    Raises DependencyError with the last lines of its output if it fails.
    """
    environment = {name: value for name, value in os.environ.items() if _PASSED_VARIABLES.fullmatch(name)}
    try:
        result = run_program(argv, environment, seconds=_TIMEOUT_SECONDS, with_stderr=True)
    except OSError as error:
        raise DependencyError(
            f"{description} cannot start: {error.strerror}", hint=hint, code="restic.fetch"
        ) from error
    if result.status != 0 or not file.is_file():
        last_lines = result.output.decode(errors="replace").splitlines()[-3:]
        output = without_passwords(" ".join(last_lines))
        raise DependencyError(
            f"{description} {result.ending} and gave no restic: {output}", hint=hint, code="restic.fetch"
        )
    return file
