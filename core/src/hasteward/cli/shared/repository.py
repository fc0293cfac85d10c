"""Settings that select a repository, how to open it, and a snapshot in it."""

from __future__ import annotations

from hasteward.cli.shared.cluster import ACCESS, STALL_TIMEOUT
from hasteward.config.setting import Kind, Setting

#: For `Command.settings`: the options that select and open a repository. `Inputs.repository` reads them.
REPOSITORY = (
    Setting(
        "backups_path",
        Kind.TEXT,
        "Restic repository: a path, a URL, or kubernetes:NAME for a BackupRepository of the cluster.",
        env=("HASTEWARD_BACKUPS_PATH",),
        metavar="PATH",
        is_path=True,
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
    Setting(
        "restic_password_secret",
        Kind.TEXT,
        "Kubernetes Secret, and the key in it, that holds the repository's password.",
        env=("HASTEWARD_RESTIC_PASSWORD_SECRET",),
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
    Setting(
        "credentials_file",
        Kind.TEXT,
        "File with the variables of the repository's backend (AWS_ACCESS_KEY_ID, RESTIC_REST_PASSWORD, ...),"
        " one NAME=VALUE per line. They replace those of the environment.",
        env=("HASTEWARD_CREDENTIALS_FILE",),
        metavar="FILE",
        is_path=True,
    ),
    Setting(
        "credentials_command",
        Kind.COMMAND,
        "Program that prints those variables, instead of a file.",
        env=("HASTEWARD_CREDENTIALS_COMMAND",),
        metavar="COMMAND",
    ),
    Setting(
        "require_mount",
        Kind.BOOLEAN,
        "Refuse a local repository that is not on a mounted volume.",
        env=("HASTEWARD_REQUIRE_MOUNT",),
        default=False,
    ),
    Setting(
        "restic_option",
        Kind.LIST,
        "Extended option of restic, such as s3.storage-class=STANDARD_IA; may be given several times.",
        env=("HASTEWARD_RESTIC_OPTION",),
        default=(),
        metavar="KEY=VALUE",
    ),
    *(
        Setting(
            f"limit_{way}",
            Kind.INTEGER,
            f"Limit restic's {way}s to this many KiB/s.",
            env=(f"HASTEWARD_LIMIT_{way.upper()}",),
            metavar="RATE",
        )
        for way in ("upload", "download")
    ),
    STALL_TIMEOUT,
    # to read the password from a Secret
    *ACCESS,
)

#: the notes of a command that selects backups by their cluster
SELECTING = {name: f"Only backups of this {name}." for name in ("engine", "cluster", "namespace")}
TYPE = Setting(
    "type",
    Kind.CHOICE,
    "Type of snapshots.",
    short="-t",
    default="all",
    choices=("backup", "diverged", "all"),
    in_file=False,
)
SNAPSHOT = Setting(
    "snapshot",
    Kind.TEXT,
    "Snapshot id, `latest` (the newest proven one) or `latest-verified` (the newest verified one).",
    env=("HASTEWARD_SNAPSHOT",),
    default="latest",
    metavar="ID",
    in_file=False,
)
