"""The files with which the storage of a repository is reached: certificates and keys.

They stay in memory, and restic inherits their descriptors.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from hasteward.adapters.memory import memory_file

AUTHORITY = "ca.crt"
CERTIFICATE = "tls.crt"
KEY = "tls.key"
SSH_KEY = "ssh-privatekey"
KNOWN_HOSTS = "known_hosts"
GOOGLE_KEY = "key.json"
#: the groups of files that a backend uses; each is only of use as a whole
_TLS = ((AUTHORITY,), (CERTIFICATE, KEY))
_GROUPS = {"": (), "sftp": ((SSH_KEY, KNOWN_HOSTS),), "gs": (*_TLS, (GOOGLE_KEY,))}
#: ssh closes the descriptors that it inherits, so it opens those of restic, in the directory of this variable
_FOLDER = "SSH_FILES"
_SET_FOLDER = ("sh", "-c", f'{_FOLDER}=/proc/$$/fd exec "$@"', "sh")


def groups_for(backend: str) -> tuple[tuple[str, ...], ...]:
    """Return the names of the certificate and key files that a backend can use.

    The files of a group, such as a certificate and its key, are only of use together.
    """
    return _GROUPS.get(backend, _TLS)


@dataclass(frozen=True, slots=True)
class OpenFiles:
    """What restic needs to use the files: `variables`, extended `options`, and `descriptors` to inherit."""

    variables: Mapping[str, str] = field(default_factory=dict)
    options: tuple[str, ...] = ()
    descriptors: tuple[int, ...] = ()

    @classmethod
    def of(cls, files: Mapping[str, str]) -> OpenFiles:
        """Put certificates and keys into memory files, and return the settings that point restic to them.

        `files` maps names to contents. Files that belong together, like a certificate and its key, must all
        be there.
        """
        descriptors: list[int] = []

        def store(*texts: str) -> str:
            # ssh refuses a key without a final newline, and one that others could read
            path = memory_file("".join(f"{text}\n" for text in texts).encode())
            descriptors.append(int(Path(path).name))
            os.fchmod(descriptors[-1], 0o600)
            return path

        variables = {}
        options = []
        if AUTHORITY in files:
            import ssl  # only when needed: at the top, it would delay every start of restic

            # these variables replace the system's authorities, which the other repository of a copy may need
            system = ssl.get_default_verify_paths().cafile
            system_authorities = [Path(system).read_text(encoding="ascii", errors="ignore")] if system else []
            variables["RESTIC_CACERT"] = variables["RCLONE_CA_CERT"] = store(
                files[AUTHORITY], *system_authorities
            )
        if CERTIFICATE in files:
            names = ("RESTIC_TLS_CLIENT_CERT", "RCLONE_CLIENT_CERT", "RCLONE_CLIENT_KEY")
            variables |= dict.fromkeys(names, store(files[CERTIFICATE], files[KEY]))
        if GOOGLE_KEY in files:
            variables["GOOGLE_APPLICATION_CREDENTIALS"] = store(files[GOOGLE_KEY])
        if SSH_KEY in files:
            key = _path_for_ssh(store(files[SSH_KEY]))
            hosts = _path_for_ssh(store(files[KNOWN_HOSTS]))
            options.append(
                f"sftp.args=-o IdentityFile={key} -o IdentitiesOnly=yes -o UserKnownHostsFile={hosts}"
                " -o StrictHostKeyChecking=yes -o UpdateHostKeys=no -o BatchMode=yes"
            )
        return cls(variables, tuple(options), tuple(descriptors))


def _path_for_ssh(memory_path: str) -> str:
    """Turn ``/proc/self/fd/7`` into ``${SSH_FILES}/7``, a path under which ssh can open the file.

    ssh closes the descriptors that it inherits, so it has to use restic's: SSH_FILES is restic's
    /proc/PID/fd.
    """
    return f"${{{_FOLDER}}}/{Path(memory_path).name}"


def ssh_files_prefix(descriptors: tuple[int, ...]) -> tuple[str, ...]:
    """Return the command prefix that lets ssh find the key files which restic inherits; empty without any."""
    return _SET_FOLDER if descriptors else ()
