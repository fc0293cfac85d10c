"""Run the jobs of the configuration file."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import CommandSpec, hookimpl

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.backups.retention_policy import ConfiguredRetention
    from hasteward_monitoring.listings import Listings
    from hasteward_monitoring.scheduling.evidence import Evidence
    from hasteward_pitr.log_setup import LogJob


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Declare ``run`` and ``get jobs``."""
    return (
        CommandSpec(
            "run",
            "Run the jobs of the configuration file.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Schedules and notifications",
        ),
        CommandSpec(
            "get jobs",
            "List the jobs of the configuration file, with their last and next run.",
            f"{__name__}.listing:COMMAND",
            section="Schedules and notifications",
        ),
    )


@hookimpl
def configured_retention(inputs: Inputs) -> tuple[ConfiguredRetention, ...]:
    """Return the retention of the prune jobs for the repository that `inputs` name."""
    from hasteward_hosts.jobs.config.retention import retentions

    return tuple(retentions(inputs))


@hookimpl
def log_jobs(inputs: Inputs) -> tuple[LogJob, ...]:
    """Return the jobs that save logs."""
    if not inputs.settings.file.tables.get("jobs"):
        return ()
    from hasteward_hosts.jobs.config.log_jobs import log_jobs_of

    return tuple(log_jobs_of(inputs))


# Under the hook's own name, the import of the module `evidence` would replace this function.
@hookimpl(specname="evidence")
def evidence_of_jobs(inputs: Inputs, listings: Listings) -> tuple[Evidence, ...]:
    """Return the evidence for ``get status`` on whether the jobs have done what is scheduled."""
    if not inputs.settings.file.tables.get("jobs"):
        return ()
    from hasteward_hosts.jobs.reporting.evidence import job_evidence

    return tuple(job_evidence(inputs, listings))
