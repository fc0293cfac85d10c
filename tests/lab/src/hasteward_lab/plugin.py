"""The plugin that adds the command `lab`. It imports nothing heavy, because `--help` loads it."""

from __future__ import annotations

from hasteward import CommandSpec, PluginSpec, hookimpl


class LabPlugin(PluginSpec):
    """Adds `hasteward lab`."""

    @hookimpl
    def commands(self) -> tuple[CommandSpec, ...]:
        """Declare the command without importing it."""
        text = "A cluster in a box: the Kubernetes API emulated, the databases real."
        return (CommandSpec("lab", text, "hasteward_lab.cli:main"),)


plugin = LabPlugin()
