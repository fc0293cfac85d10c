"""Settings that select a cluster, how to reach it, and what a run may do to it."""

from __future__ import annotations

from hasteward.config.setting import Kind, Setting

ENGINE = Setting(
    "engine",
    Kind.TEXT,
    "Engine that owns the cluster; see `hasteward engines`. In Kubernetes it is found if it is not given.",
    short="-e",
    env=("HASTEWARD_ENGINE",),
    metavar="ENGINE",
)
NAME = Setting(
    "cluster",
    Kind.TEXT,
    "Name of the cluster: of its custom resource, or of a [clusters.NAME] in the configuration file.",
    short="-c",
    env=("HASTEWARD_CLUSTER",),
    metavar="NAME",
)
NAMESPACE = Setting(
    "namespace",
    Kind.TEXT,
    "Namespace of the cluster. Default: that of the kubeconfig's context; with --via, the host's name.",
    short="-n",
    env=("HASTEWARD_NAMESPACE",),
    metavar="NAME",
)
ALL_NAMESPACES = Setting(
    "all_namespaces",
    Kind.BOOLEAN,
    "All namespaces, even if the environment or the configuration file sets one.",
    short="-A",
    default=False,
    in_file=False,
)
WATCH = Setting(
    "watch",
    Kind.BOOLEAN,
    "Go on looking until interrupted, and print what has changed.",
    short="-w",
    default=False,
    in_file=False,
)
INSTANCE = Setting(
    "instance",
    Kind.INTEGER,
    "Number of a member of the cluster.",
    short="-i",
    env=("HASTEWARD_INSTANCE",),
    metavar="N",
    in_file=False,
)
#: how to reach the API server
ACCESS = (
    Setting("kubeconfig", Kind.TEXT, "Kubernetes configuration file.", env=("KUBECONFIG",), metavar="FILE"),
    Setting(
        "context",
        Kind.TEXT,
        "Context of the kubeconfig to use.",
        env=("HASTEWARD_CONTEXT",),
        metavar="NAME",
    ),
)
VIA = Setting(
    "via",
    Kind.TEXT,
    "Command prefix to use instead of Kubernetes: '' for this host, 'docker exec -i"
    " NAME', 'ssh HOST'. Only some engines support it.",
    env=("HASTEWARD_VIA",),
    metavar="PREFIX",
    in_file=False,
)
CONTAINERS = Setting(
    "containers",
    Kind.COMMAND,
    "Program whose labelled containers are clusters: docker, podman, 'ssh HOST docker'.",
    env=("HASTEWARD_CONTAINERS",),
    has_flag=False,
)
FORCE = Setting(
    "force",
    Kind.BOOLEAN,
    "Override the safety checks that can be overridden.",
    short="-f",
    env=("HASTEWARD_FORCE",),
    default=False,
    in_file=False,
)
#: For `Command.settings`: ``--yes``, which confirms a plan that has `Plan.gives_up`.
YES = Setting(
    "yes",
    Kind.BOOLEAN,
    "Confirm what the plan replaces.",
    short="-y",
    env=("HASTEWARD_YES",),
    default=False,
    in_file=False,
)
CONFIRM = Setting(
    "confirm",
    Kind.TEXT,
    "Confirm the plan that had this token in a dry run. If the plan has changed since, do nothing.",
    metavar="TOKEN",
    form="[0-9a-f]{16}",
    in_file=False,
)
#: For `Command.settings`: ``--dry-run``, with which `approve` returns False.
DRY_RUN = Setting(
    "dry_run",
    Kind.BOOLEAN,
    "Check and plan like a real run, print the plan, change nothing.",
    default=False,
    in_file=False,
)
STALL_TIMEOUT = Setting(
    "stall_timeout",
    Kind.SECONDS,
    "Seconds without progress after which a transfer is aborted.",
    env=("HASTEWARD_STALL_TIMEOUT",),
    default=300.0,
    metavar="SECONDS",
)
_HEAL_TIMEOUT = Setting(
    "heal_timeout",
    Kind.SECONDS,
    "Seconds to wait for a member to become healthy.",
    env=("HASTEWARD_HEAL_TIMEOUT",),
    default=600.0,
    metavar="SECONDS",
)
_DELETE_TIMEOUT = Setting(
    "delete_timeout",
    Kind.SECONDS,
    "Seconds to wait for an object to be deleted.",
    env=("HASTEWARD_DELETE_TIMEOUT",),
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
