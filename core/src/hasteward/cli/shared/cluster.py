"""Settings that select a cluster, how to reach it, and what a run may do to it."""

from __future__ import annotations

from hasteward.config.setting import Kind, Setting, lasting, per_run

ENGINE = lasting(
    "engine",
    Kind.TEXT,
    "Engine of the cluster, from `hasteward engines`. Detected automatically in Kubernetes.",
    short="-e",
    metavar="ENGINE",
)
NAME = lasting(
    "cluster",
    Kind.TEXT,
    "Name of the cluster in Kubernetes or in the configuration file.",
    short="-c",
    metavar="NAME",
    completes="clusters",
)
NAMESPACE = lasting(
    "namespace",
    Kind.TEXT,
    "Namespace of the cluster. Default: the current namespace, or the host name with --via.",
    short="-n",
    metavar="NAME",
)
ALL_NAMESPACES = per_run(
    "all_namespaces",
    Kind.BOOLEAN,
    "All namespaces, even if the environment or the configuration file sets one.",
    short="-A",
)
WATCH = per_run("watch", Kind.BOOLEAN, "Keep running, and print changes.", short="-w")
INSTANCE = per_run(
    "instance",
    Kind.INTEGER,
    "Number of a member of the cluster.",
    short="-i",
    env=("HASTEWARD_INSTANCE",),
    metavar="N",
)
#: how to reach the API server
ACCESS = (
    Setting("kubeconfig", Kind.TEXT, "Kubernetes configuration file.", env=("KUBECONFIG",), metavar="FILE"),
    lasting("context", Kind.TEXT, "Context of the kubeconfig to use.", metavar="NAME"),
)
VIA = per_run(
    "via",
    Kind.TEXT,
    "Reach the database without Kubernetes, through this command prefix: '' (this host), 'ssh HOST' or"
    " 'docker exec -i NAME'. Not all engines support it.",
    env=("HASTEWARD_VIA",),
    metavar="PREFIX",
)
CONTAINERS = lasting(
    "containers",
    Kind.COMMAND,
    "Command for finding labelled containers to back up: docker, podman or 'ssh HOST docker'.",
    has_flag=False,
)
FORCE = per_run(
    "force",
    Kind.BOOLEAN,
    "Override the safety checks that can be overridden.",
    short="-f",
    env=("HASTEWARD_FORCE",),
)
#: For `Command.settings`: ``--yes``, which confirms a plan that has `Plan.gives_up`.
YES = per_run("yes", Kind.BOOLEAN, "Do not ask before replacing data.", short="-y", env=("HASTEWARD_YES",))
CONFIRM = per_run(
    "confirm",
    Kind.TEXT,
    "Confirm the plan with the token that --dry-run printed. If the plan has changed since, nothing is done.",
    metavar="TOKEN",
    form="[0-9a-f]{16}",
)
#: For `Command.settings`: ``--dry-run``, with which `approve` returns False.
DRY_RUN = per_run("dry_run", Kind.BOOLEAN, "Check and print the plan, but change nothing.")
STALL_TIMEOUT = lasting(
    "stall_timeout",
    Kind.SECONDS,
    "Seconds without progress after which a transfer is aborted.",
    default=300.0,
    metavar="SECONDS",
)
_HEAL_TIMEOUT = lasting(
    "heal_timeout",
    Kind.SECONDS,
    "Seconds to wait for a member to become healthy.",
    default=600.0,
    metavar="SECONDS",
)
_DELETE_TIMEOUT = lasting(
    "delete_timeout",
    Kind.SECONDS,
    "Seconds to wait for an object to be deleted.",
    default=300.0,
    metavar="SECONDS",
)

#: For `Command.settings`: the options of a command on one cluster, `DRY_RUN` among them. `Inputs.cluster`
#: reads them.
CLUSTER = (
    ENGINE,
    NAME,
    NAMESPACE,
    INSTANCE,
    FORCE,
    DRY_RUN,
    VIA,
    *ACCESS,
    STALL_TIMEOUT,
    _HEAL_TIMEOUT,
    _DELETE_TIMEOUT,
)
