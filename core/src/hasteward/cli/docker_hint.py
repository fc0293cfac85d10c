"""On macOS and Windows: refuse a command, and print the same one for a container."""

from __future__ import annotations

import os
import platform
import re
import shlex
import sys
from pathlib import Path, PurePath

from hasteward import __version__
from hasteward.cli.flags import joined_flags
from hasteward.cli.local_paths import local_paths
from hasteward.cli.parsing.parser import Invocation
from hasteward.cli.run import typed_settings
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.domain.errors import DependencyError
from hasteward.domain.option import Kind
from hasteward.domain.suggestion import ShellCommand
from hasteward.plugins import built_in

#: tools/release writes the name of the published image here
IMAGE = "hasteward"
_ASSIGNED_SECRET = re.compile(r"(?i)(?:pass|pwd|secret|token|key)\w*=|sshpass|://\S*:\S*@")


def refusal(asked: object) -> DependencyError:
    """Return the error for an unsupported platform, with the equivalent ``docker run`` command as its hint.

    `asked` is the parsed command line. If a plugin parses its arguments itself, no command can be suggested.
    """
    return DependencyError(
        f"hasteward runs on Linux only, and this is {sys.platform}",
        hint=_DockerRun(asked).hint() if isinstance(asked, Invocation) else "run it on a Linux machine",
        code="platform.unsupported",
    )


class _DockerRun:
    """The words of ``docker run``. Paths are mounted, and secrets are passed by the name of a variable."""

    def __init__(self, asked: Invocation) -> None:
        """Translate the command line `asked` into Docker's options and hasteward's arguments."""
        # Backups are named after the host. The volume is the home, so that passwords and state are kept.
        self._options = [f"--hostname={platform.node()}", "--network=host", "--volume=hasteward:/tmp"]
        if hasattr(os, "getuid"):
            self._options.append(f"--user={os.getuid()}:{os.getgid()}")
        credentials = built_in().ask("storage", "credential_prefixes", "a repository")
        self._options += [f"--env={name}" for name in sorted(os.environ) if name.startswith(credentials)]
        self._words = asked.command_words()
        self._manual_steps: list[str] = []
        settings = typed_settings(asked, os.environ)
        for given in settings.all():
            if given.origin is not Origin.DEFAULT:
                self._add_setting(given, settings)
        if settings.file.path:
            # a repository that only a table names is not mounted, and would be lost with the container
            config = self._mount(settings.file.path)
            self._options += [f"--env=HASTEWARD_CONFIG={config}", "--env=HASTEWARD_REQUIRE_MOUNT=true"]
        if "kubeconfig" in settings:
            default = Path.home() / ".kube/config"
            if os.access(default, os.R_OK):
                self._options.append(f"--env=KUBECONFIG={self._mount(default)}")

    def _add_setting(self, given: Resolved, settings: Settings) -> None:
        """Pass one setting into the container: a path as a mount, a secret by a variable, else as a flag."""
        setting = given.setting
        if paths := local_paths(given, settings):
            mounted = [self._mount(path, file=setting.metavar == "FILE") for path in paths]
            values = mounted if setting.kind is Kind.LIST else [":".join(mounted)]
            self._words += [f"{setting.flag}={value}" for value in values]
        elif given.origin is Origin.ENVIRONMENT:
            self._options += [f"--env={name}" for name in setting.env if name in os.environ]
        elif given.origin is Origin.FILE:
            return
        elif not _may_hold_secret(given):
            self._words += joined_flags(given)
        elif setting.env:
            self._options.append(f"--env={setting.env[0]}")
            self._manual_steps.append(f"put the value of {setting.flag} into the variable {setting.env[0]}")
        else:
            self._manual_steps.append(
                f"add {setting.flag} again, which is left out because it may hold a secret"
            )

    def _mount(self, path: Path, *, file: bool = False) -> str:
        """Add a volume for `path`, and return the path inside the container.

        `file` says that the path is a file, which need not exist yet.
        """
        path = path.expanduser().resolve()
        # Docker would make a directory of a file that is still to be written
        source = path.parent if file and not path.exists() else path
        self._options.append(f"--volume={source}:{_container_path(source)}")
        return _container_path(path)

    def hint(self) -> str:
        """Return the steps that the user must take first, followed by the ``docker run`` command."""
        image = f"{IMAGE}:{__version__}"
        lines = list(self._manual_steps)
        run = ["docker", "run", "--rm", "-it" if os.isatty(0) and os.isatty(1) else "-i"]
        if "/" not in IMAGE:
            lines += [
                "build the image once, in hasteward's checkout",
                ShellCommand("docker", "build", "-t", image, "."),
            ]
            run.append("--pull=never")  # an image of this name in a public registry is not ours
        command = shlex.join([*run, *dict.fromkeys(self._options), image, *self._words])
        if sys.platform == "win32":
            # PowerShell doubles a quote within quotes
            command = command.replace("'\"'\"'", "''")
        return "\n".join([*lines, command])


def _may_hold_secret(given: Resolved) -> bool:
    """Return whether a setting's value may contain a secret, and so must not be printed in a command."""
    setting = given.setting
    if setting.secret or setting.kind is Kind.COMMAND:
        return True
    is_masked = setting.is_command and given.shown != given.value
    return is_masked or bool(_ASSIGNED_SECRET.search(str(given.value)))


def _container_path(path: PurePath) -> str:
    r"""Return the path in the container, which is the same except that ``C:\data`` becomes ``/C/data``."""
    return f"/{path.as_posix().replace(':', '', 1)}" if path.drive else str(path)
