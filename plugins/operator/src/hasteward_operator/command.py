"""``hasteward serve``."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.parsing.global_flags import HARMLESS_FLAGS
from hasteward.cli.shared import ACCESS, ALL_NAMESPACES, NAMESPACE
from hasteward.cli.shared.output import METRICS_PORT
from hasteward.config.setting import Kind, Setting, lasting
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.option import LARGEST_INT32, LARGEST_PORT

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.config.resolve import Settings
    from hasteward_operator.runners.job_body import JobSettings

_WORD = "[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?"
_LABEL = f"({_WORD})?"


def _text_setting(name: str, text: str, metavar: str, default: str | None = None) -> Setting:
    """Declare a text setting of ``serve``, with `text` as its help."""
    return lasting(name, Kind.TEXT, text, default=default, metavar=metavar)


def _integer_setting(
    name: str, text: str, metavar: str, default: int, maximum: int = LARGEST_INT32
) -> Setting:
    """Declare an integer setting of ``serve``, with `text` as its help."""
    return lasting(name, Kind.INTEGER, text, default=default, metavar=metavar, maximum=maximum)


def _key_value_setting(name: str, text: str) -> Setting:
    """Declare a repeatable KEY=VALUE setting of ``serve``, with `text` as its help."""
    return lasting(name, Kind.LIST, text, metavar="KEY=VALUE")


INSIDE = lasting("inside", Kind.BOOLEAN, "Run backups, repairs and so on in this process instead of Jobs.")
JOBS = (
    _text_setting(
        "job_namespace",
        "Namespace for the Jobs and the operator's Lease. By default, the operator's own.",
        "NAME",
    ),
    _text_setting(
        "image",
        "Image of the Jobs. By default, that of the operator's pod.",
        "IMAGE",
    ),
    _text_setting("service_account", "Service account of the Jobs.", "NAME", "hasteward-run"),
    _text_setting("job_secret", "Secret with additional environment variables for the Jobs.", "NAME"),
    _text_setting(
        "job_memory",
        "Memory request and limit of a Job, for example 2Gi. By default, it requests 256Mi and has no limit.",
        "SIZE",
    ),
    _text_setting("job_cpu", "CPU limit of a Job, for example 2. By default, it has none.", "CORES"),
    _key_value_setting("job_label", "Label for the pods of the Jobs; may be repeated."),
    _key_value_setting("job_annotation", "Annotation for the pods of the Jobs; may be repeated."),
    _integer_setting("job_deadline", "Seconds after which a Job is terminated.", "SECONDS", 24 * 3600),
    _integer_setting(
        "job_retries", "How often a Job is retried after an error that may be temporary.", "N", 3
    ),
    _integer_setting(
        "job_history", "Number of successful Jobs, and of failed Jobs, to keep for each schedule.", "N", 1
    ),
)
RUNS = _integer_setting(
    "runs", "Maximum number of backups, repairs, checks and so on at the same time.", "N", 10
)
TRIAGES = _integer_setting("triages", "Maximum number of triages at the same time.", "N", 4)
OBJECT_HISTORY = _integer_setting(
    "object_history",
    "Number of finished DatabaseBackups, and of DatabaseRestores, to keep for each cluster.",
    "N",
    10,
)
URL_DIR = _text_setting(
    "url_dir",
    "Directory where the Secret with the policies' notification and ping URLs is mounted.",
    "DIR",
)
HEALTH_PORT = _integer_setting("health_port", "Port of /healthz and /readyz.", "PORT", 8081, LARGEST_PORT)


def _checked_quantity(settings: Settings, name: str) -> str:
    """Return a setting that is a Kubernetes quantity such as ``2Gi``, or "". Raise InvalidInput otherwise."""
    from hasteward_kubernetes.domain.quota import parse_quantity

    text = settings.text(name)
    try:
        parse_quantity(text or 0)
    except ValueError as error:
        raise InvalidInput(f"--{name.replace('_', '-')}: {error}", code="setting.invalid") from None
    return text


def _parse_metadata(settings: Settings, name: str, value_pattern: str) -> dict[str, str]:
    """Parse a setting's KEY=VALUE items into labels or annotations.

    An invalid item raises InvalidInput here, because the API server would otherwise refuse every Job.
    """
    for text in settings.items(name):
        if not re.fullmatch(f"([a-z0-9.-]+/)?{_WORD}={value_pattern}", text, re.DOTALL):
            message = f"--{name.replace('_', '-')}: {text!r} is not KEY=VALUE as Kubernetes allows them"
            raise InvalidInput(message, code="setting.invalid")
    return dict(text.split("=", 1) for text in settings.items(name))


def job_settings(settings: Settings, own_namespace: str) -> JobSettings:
    """Return the settings of the Jobs of an operator in `own_namespace`."""
    from hasteward_operator.runners.job_body import JobSettings, resources_for
    from hasteward_operator.runners.task_records import HistoryLimits

    history_limit = settings.integer("job_history") or 0
    return JobSettings(
        namespace=settings.text("job_namespace") or own_namespace,
        image=settings.text("image"),
        service_account=settings.text("service_account"),
        secret=settings.text("job_secret"),
        resources=resources_for(
            _checked_quantity(settings, "job_memory"), _checked_quantity(settings, "job_cpu")
        ),
        labels=_parse_metadata(settings, "job_label", _LABEL),
        annotations=_parse_metadata(settings, "job_annotation", ".*"),
        deadline_seconds=settings.integer("job_deadline") or 1,
        retries=settings.integer("job_retries") or 0,
        history=HistoryLimits(history_limit, history_limit),
    )


def _work(inputs: Inputs) -> Work:
    """Build the request of ``hasteward serve`` from the settings. Its result prints no text."""
    from hasteward_operator.serve import ServeRequest

    settings = inputs.settings
    jobs = job_settings(settings, inputs.execution.world.namespace_of(inputs.access) or "default")
    request = ServeRequest(
        jobs,
        inputs.access,
        namespace=inputs.listed_namespace(),
        options=inputs.engine_options(),
        inside=settings.flag("inside"),
        url_dir=settings.text("url_dir"),
        runs=settings.integer("runs") or 1,
        triages=settings.integer("triages") or 1,
        metrics=settings.integer("metrics_port") or 0,
        object_history=settings.integer("object_history") or 1,
        health=settings.integer("health_port") or 0,
    )
    return Work(request, lambda _data, _paint: ())


COMMAND = Command(
    _work,
    "The operator backs up, triages, repairs and checks every database that is annotated with a"
    " BackupPolicy. It also runs DatabaseBackups and DatabaseRestores. Only one replica is active at a time."
    " On SIGTERM, the operator exits with status 0.",
    settings=(
        NAMESPACE,
        ALL_NAMESPACES,
        INSIDE,
        *JOBS,
        RUNS,
        TRIAGES,
        OBJECT_HISTORY,
        URL_DIR,
        METRICS_PORT,
        HEALTH_PORT,
        *ACCESS,
    ),
    exit_codes={
        ExitCode.INVALID: "a value is invalid",
        ExitCode.DEPENDENCY: "the Kubernetes API cannot be reached, or a port is in use",
    },
    notes={"namespace": "Only clusters of this namespace."},
    data="hasteward.app.output.results:ServeData",
    examples=("hasteward serve -A", "hasteward serve -n db --inside"),
    ignores=HARMLESS_FLAGS,
    essential=("namespace", "all_namespaces", "inside", "job_namespace", "image", "runs", "metrics_port"),
    shows_waits=False,
)
