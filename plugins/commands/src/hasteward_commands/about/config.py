"""``hasteward config show``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import Answer, Command
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _answer(inputs: Inputs) -> Answer:
    from hasteward_commands.about.text import ConfigData, SettingData, config

    rows = tuple(
        SettingData(
            name=resolved.setting.name,
            flag=resolved.setting.flag,
            env=resolved.setting.env,
            value=resolved.shown,
            origin=resolved.origin.value,
            place=resolved.place,
        )
        for resolved in inputs.settings.all()
    )
    inputs.warn_of_unread_file()
    file = inputs.settings.file.path
    return Answer(ConfigData(str(file) if file else "", rows, _password_source(inputs)), config)


def _password_source(inputs: Inputs) -> str:
    """Return the setting that supplies the repository's password, or the reason why no setting does."""
    from hasteward.config.password import password_source

    try:
        source = password_source(inputs.settings)
    except InvalidInput as error:
        return f"none ({error.message})"
    return f"{source.setting.name} ({source.place})"


COMMAND = Command(
    _answer,
    "Accepts the flags of all commands, to show their effect. Secrets are hidden.",
    exit_codes={ExitCode.INVALID: "a value or the file is invalid"},
    data="hasteward_commands.about.text:ConfigData",
    every_setting=True,
    needs_cluster=False,
    needs_repository=False,
    examples=("hasteward config show", "hasteward config show -c wiki"),
    essential=("config", "cluster", "backups_path"),
)
