"""The plugin that adds the command `lab`. It imports nothing heavy, because `--help` loads it."""

from __future__ import annotations

from hasteward import CommandSpec, PluginSpec, hookimpl


def main(argv: list[str]) -> int:
    """Run `hasteward lab`. The lab is imported only here, because `hasteward run` imports every command."""
    from hasteward_lab import cli

    return cli.main(argv)


class LabPlugin(PluginSpec):
    """Adds `hasteward lab`."""

    @hookimpl
    def commands(self) -> tuple[CommandSpec, ...]:
        """Declare the command without importing it."""
        text = "A cluster in a box: the Kubernetes API emulated, the databases real."
        return (CommandSpec("lab", text, "hasteward_lab.plugin:main", section="This installation"),)


plugin = LabPlugin()
