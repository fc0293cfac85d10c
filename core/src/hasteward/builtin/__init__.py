"""The features of hasteward. Each is a plugin, on the hooks that every other plugin has.

The folders `operator`, `hosts`, `s3` and `notices` are optional groups. Nothing else imports them, and their
names switch them off in ``HASTEWARD_DISABLE_PLUGINS``.
"""

#: loaded before the installed plugins; ``hasteward --help`` lists their commands in this order
DEFAULT_PLUGINS = (
    "hasteward.builtin.triage",
    "hasteward.builtin.repair",
    "hasteward.builtin.undo",
    "hasteward.builtin.backup",
    "hasteward.builtin.restore",
    "hasteward.builtin.verify",
    "hasteward.builtin.export",
    "hasteward.builtin.accept",
    "hasteward.builtin.status",
    "hasteward.builtin.backups",
    "hasteward.builtin.kept",
    "hasteward.builtin.changes",
    "hasteward.builtin.operator.policies",
    "hasteward.builtin.hosts.containers",
    "hasteward.builtin.repositories",
    "hasteward.builtin.runs",
    "hasteward.builtin.ls",
    "hasteward.builtin.stats",
    "hasteward.builtin.diff",
    "hasteward.builtin.mount",
    "hasteward.builtin.init",
    "hasteward.builtin.prune",
    "hasteward.builtin.check",
    "hasteward.builtin.copy",
    "hasteward.builtin.fleet",
    "hasteward.builtin.keys",
    "hasteward.builtin.s3",
    "hasteward.builtin.hosts.first_config",
    "hasteward.builtin.hosts.jobs",
    "hasteward.builtin.hosts.timer",
    "hasteward.builtin.operator.claims",
    "hasteward.builtin.operator",
    "hasteward.builtin.hosts.serve",
    "hasteward.builtin.notices",
    "hasteward.builtin.notices.mail",
    "hasteward.builtin.doctor",
    "hasteward.builtin.engines",
    "hasteward.builtin.install_restic",
    "hasteward.builtin.about",
)
