"""The plugins that come with hasteward. Core loads them by name, which is quicker than by entry points.

The packages other than ``hasteward_commands`` are optional groups. A group can be switched off in
``HASTEWARD_DISABLE_PLUGINS``, or left out of the build, which counts the same.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.option import Kind, OptionSpec
from hasteward.hookspecs import CommandSpec, hookimpl

#: loaded before the installed plugins; ``hasteward --help`` lists the commands of a section in this order
DEFAULT_PLUGINS = (
    "hasteward_commands.triage",
    "hasteward_commands.capture",
    "hasteward_commands.repair",
    "hasteward_commands.undo",
    "hasteward_commands.backup",
    "hasteward_commands.restore",
    "hasteward_commands.verify",
    "hasteward_commands.export",
    "hasteward_commands.accept",
    "hasteward_commands.status",
    "hasteward_commands.backups",
    "hasteward_commands.kept",
    "hasteward_commands.changes",
    "hasteward_operator.policies",
    "hasteward_hosts.containers",
    "hasteward_commands.repositories",
    "hasteward_commands.runs",
    "hasteward_commands.ls",
    "hasteward_commands.stats",
    "hasteward_commands.diff",
    "hasteward_commands.mount",
    "hasteward_commands.init",
    "hasteward_commands.prune",
    "hasteward_commands.check",
    "hasteward_commands.copy",
    "hasteward_commands.fleet",
    "hasteward_commands.keys",
    "hasteward_s3",
    "hasteward_commands.restic",
    "hasteward_hosts.first_config",
    "hasteward_hosts.jobs",
    "hasteward_hosts.timer",
    "hasteward_operator.claims",
    "hasteward_operator",
    "hasteward_hosts.serve",
    "hasteward_notices",
    "hasteward_notices.mail",
    "hasteward_commands.doctor",
    "hasteward_commands.engines",
    "hasteward_commands.install_restic",
    "hasteward_commands.about",
)


@dataclass(frozen=True)
class StandIn:
    """Declares the commands and options of a plugin that is not installed, so that their use is refused by
    name. Otherwise a variable such as ``HASTEWARD_PRE_HOOK`` would be ignored silently.
    """

    plain_commands: tuple[str, ...] = ()
    observed_commands: tuple[str, ...] = ()
    option_kinds: tuple[tuple[str, Kind], ...] = ()

    @hookimpl
    def commands(self) -> tuple[CommandSpec, ...]:
        """Return the commands, without a target."""
        names = self.plain_commands + self.observed_commands
        return tuple(CommandSpec(name, "", "", observed=name in self.observed_commands) for name in names)

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        """Return the options that make the plugin act."""
        return tuple(
            OptionSpec(name, "Not installed.", kind, has_flag=False, secret=True)
            for name, kind in self.option_kinds
        )


#: by the name of the plugin
STAND_INS = {
    "operator": StandIn(("serve",)),
    "policies": StandIn(("get policies",)),
    "claims": StandIn(("worker",)),
    "containers": StandIn(("get containers",)),
    "first_config": StandIn(("config init",)),
    "jobs": StandIn(("get jobs",), observed_commands=("run",)),
    "timer": StandIn(("timer install", "timer status", "timer remove")),
    "serve": StandIn(("serve",)),
    "s3": StandIn(observed_commands=("recover",)),
    "notices": StandIn(
        ("notify test",),
        option_kinds=(
            ("pre_hook", Kind.COMMAND),
            ("post_hook", Kind.COMMAND),
            ("error_hook", Kind.COMMAND),
            ("ping_url", Kind.TEXT),
            ("notice_url", Kind.TEXT),
            ("notify", Kind.LIST),
        ),
    ),
}
