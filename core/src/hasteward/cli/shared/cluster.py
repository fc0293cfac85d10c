"""Settings that select a cluster, how to reach it, and what a run may do to it."""

from __future__ import annotations

from hasteward.config.setting import Kind, Setting, lasting, per_run

ENGINE = lasting(
    "engine",
    Kind.TEXT,
    "Engine that owns the cluster; see `hasteward engines`. In Kubernetes it is found if it is not given.",
    short="-e",
    metavar="ENGINE",
)
NAME = lasting(
    "cluster",
    Kind.TEXT,
    "Name of the cluster: of its custom resource, or of a [clusters.NAME] in the configuration file.",
    short="-c",
    metavar="NAME",
)
NAMESPACE = lasting(
    "namespace",
    Kind.TEXT,
    "Namespace of the cluster. Default: that of the kubeconfig's context; with --via, the host's name.",
    short="-n",
    metavar="NAME",
)
ALL_NAMESPACES = per_run(
    "all_namespaces",
    Kind.BOOLEAN,
    "All namespaces, even if the environment or the configuration file sets one.",
    short="-A",
)
WATCH = per_run(
    "watch", Kind.BOOLEAN, "Go on looking until interrupted, and print what has changed.", short="-w"
)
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
    "Command prefix to use instead of Kubernetes: '' for this host, 'docker exec -i"
    " NAME', 'ssh HOST'. Only some engines support it.",
    env=("HASTEWARD_VIA",),
    metavar="PREFIX",
)
CONTAINERS = lasting(
    "containers",
    Kind.COMMAND,
    "Program whose labelled containers are clusters: docker, podman, 'ssh HOST docker'.",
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
YES = per_run("yes", Kind.BOOLEAN, "Confirm what the plan replaces.", short="-y", env=("HASTEWARD_YES",))
CONFIRM = per_run(
    "confirm",
    Kind.TEXT,
    "Confirm the plan that had this token in a dry run. If the plan has changed since, do nothing.",
    metavar="TOKEN",
    form="[0-9a-f]{16}",
)
#: For `Command.settings`: ``--dry-run``, with which `approve` returns False.
DRY_RUN = per_run("dry_run", Kind.BOOLEAN, "Check and plan like a real run, print the plan, change nothing.")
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
