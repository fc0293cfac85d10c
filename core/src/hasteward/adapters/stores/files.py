"""The files with which the storage of a repository is reached: certificates and keys.

They stay in memory, and restic inherits their descriptors.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from hasteward.adapters.memory import memory_file

AUTHORITY, CERTIFICATE, KEY = "ca.crt", "tls.crt", "tls.key"
SSH_KEY, KNOWN_HOSTS, GOOGLE_KEY = "ssh-privatekey", "known_hosts", "key.json"
#: the groups of files that a backend uses; each is only of use as a whole
_TLS = ((AUTHORITY,), (CERTIFICATE, KEY))
_GROUPS = {"": (), "sftp": ((SSH_KEY, KNOWN_HOSTS),), "gs": (*_TLS, (GOOGLE_KEY,))}
#: ssh closes the descriptors that it inherits, so it opens those of restic, in the directory of this variable
_FOLDER = "SSH_FILES"
_SET_FOLDER = ("sh", "-c", f'{_FOLDER}=/proc/$$/fd exec "$@"', "sh")


def groups_for(backend: str) -> tuple[tuple[str, ...], ...]:
    """The names of the files that a backend uses, in groups that belong together."""
    return _GROUPS.get(backend, _TLS)


@dataclass(frozen=True, slots=True)
class OpenFiles:
    """What restic needs to use the files: `variables`, extended `options`, and `descriptors` to inherit."""

    variables: Mapping[str, str] = field(default_factory=dict)
    options: tuple[str, ...] = ()
    descriptors: tuple[int, ...] = ()

    @classmethod
    def of(cls, files: Mapping[str, str]) -> OpenFiles:
        """`files` are contents by name, in whole groups."""
        descriptors: list[int] = []

        def path(*texts: str) -> str:
            # ssh refuses a key without a final newline, and one that others could read
            found = memory_file("".join(f"{text}\n" for text in texts).encode())
            descriptors.append(int(Path(found).name))
            os.fchmod(descriptors[-1], 0o600)
            return found

        variables, options = {}, []
        if AUTHORITY in files:
            # these variables replace the system's authorities, which the other repository of a copy may need
            system = ssl.get_default_verify_paths().cafile
            known = [Path(system).read_text(encoding="ascii", errors="ignore")] if system else []
            variables["RESTIC_CACERT"] = variables["RCLONE_CA_CERT"] = path(files[AUTHORITY], *known)
        if CERTIFICATE in files:
            names = ("RESTIC_TLS_CLIENT_CERT", "RCLONE_CLIENT_CERT", "RCLONE_CLIENT_KEY")
            variables |= dict.fromkeys(names, path(files[CERTIFICATE], files[KEY]))
        if GOOGLE_KEY in files:
            variables["GOOGLE_APPLICATION_CREDENTIALS"] = path(files[GOOGLE_KEY])
        if SSH_KEY in files:
            key, hosts = (f"${{{_FOLDER}}}/{Path(path(files[one])).name}" for one in (SSH_KEY, KNOWN_HOSTS))
            options.append(
                f"sftp.args=-o IdentityFile={key} -o IdentitiesOnly=yes -o UserKnownHostsFile={hosts}"
                " -o StrictHostKeyChecking=yes -o UpdateHostKeys=no -o BatchMode=yes"
            )
        return cls(variables, tuple(options), tuple(descriptors))


def launching(descriptors: tuple[int, ...]) -> tuple[str, ...]:
    """The words before a restic that inherits these descriptors."""
    return _SET_FOLDER if descriptors else ()
