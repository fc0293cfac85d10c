"""Settings that select a repository, how to open it, and a snapshot in it."""

from __future__ import annotations

from hasteward.cli.shared.cluster import ACCESS, STALL_TIMEOUT
from hasteward.config.setting import Kind, Setting, lasting, per_run
from hasteward.domain.option import LARGEST_INT32

#: For `Command.settings`: the options that select and open a repository. `Inputs.repository` reads them.
REPOSITORY = (
    lasting(
        "backups_path",
        Kind.TEXT,
        "Restic repository: a path, a URL, a configured name, or kubernetes:NAME for a BackupRepository.",
        metavar="PATH",
        is_path=True,
        completes="repositories",
    ),
    Setting(
        "restic_password_file",
        Kind.TEXT,
        "File that holds the repository's password (recommended).",
        env=("RESTIC_PASSWORD_FILE", "HASTEWARD_RESTIC_PASSWORD_FILE"),
        metavar="FILE",
        is_path=True,
    ),
    Setting(
        "restic_password_command",
        Kind.COMMAND,
        "Program that prints the repository's password on its first line.",
        env=("RESTIC_PASSWORD_COMMAND", "HASTEWARD_RESTIC_PASSWORD_COMMAND"),
        metavar="COMMAND",
    ),
    lasting(
        "restic_password_secret",
        Kind.TEXT,
        "Kubernetes Secret, and the key in it, that holds the repository's password.",
        metavar="NAMESPACE/NAME/KEY",
    ),
    Setting(
        "restic_password",
        Kind.TEXT,
        "Password of the repository. Other users can read a flag; prefer a file or the environment.",
        env=("RESTIC_PASSWORD", "HASTEWARD_RESTIC_PASSWORD"),
        metavar="PASSWORD",
        secret=True,
    ),
    lasting(
        "credentials_file",
        Kind.TEXT,
        "File with the storage credentials (AWS_ACCESS_KEY_ID, RESTIC_REST_PASSWORD, ...), one NAME=VALUE"
        " per line. They replace the credentials in the environment.",
        metavar="FILE",
        is_path=True,
    ),
    lasting(
        "credentials_command",
        Kind.COMMAND,
        "Program that prints the storage credentials, one NAME=VALUE per line.",
        metavar="COMMAND",
    ),
    lasting("require_mount", Kind.BOOLEAN, "Refuse a local repository that is not on a mounted volume."),
    lasting(
        "restic_option",
        Kind.LIST,
        "Extended option of restic, such as s3.storage-class=STANDARD_IA; may be repeated.",
        metavar="KEY=VALUE",
    ),
    *(
        lasting(
            f"limit_{way}",
            Kind.INTEGER,
            f"Limit restic's {way}s to this many KiB/s.",
            metavar="RATE",
            maximum=LARGEST_INT32,
        )
        for way in ("upload", "download")
    ),
    STALL_TIMEOUT,
    lasting(
        "retry_lock",
        Kind.SECONDS,
        "Seconds to wait for another command's lock on the repository; by default half of --stall-timeout.",
        metavar="SECONDS",
    ),
    # to read the password from a Secret
    *ACCESS,
)

#: the notes of a command that selects backups by their cluster
SELECTING = {name: f"Only backups of this {name}." for name in ("engine", "cluster", "namespace")}
TYPE = per_run(
    "type",
    Kind.CHOICE,
    "Only snapshots of this type.",
    short="-t",
    default="all",
    choices=("backup", "diverged", "recovered", "imported", "all"),
)
SNAPSHOT = per_run(
    "snapshot",
    Kind.TEXT,
    "Snapshot id, `latest` (the newest proven backup) or `latest-verified` (the newest that passed a restore"
    " test).",
    env=("HASTEWARD_SNAPSHOT",),
    default="latest",
    metavar="ID",
)
