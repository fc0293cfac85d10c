"""The settings of `run`, and those that a job has of its own."""

from __future__ import annotations

from hasteward.config.setting import Kind, Setting, lasting, per_run

#: the schedule of a job that only runs by hand
NEVER = "never"
#: the schedule of a job that saves logs, unless it has its own
LOGS_SCHEDULE = "*/5 * * * *"

ONLY = Setting(
    "only", Kind.LIST, "Only the jobs with these names.", metavar="NAME...", in_file=False, completes="jobs"
)
DUE = per_run(
    "due",
    Kind.BOOLEAN,
    "Run only jobs that are due or need a retry. While another run uses the same configuration file, only"
    " logs are saved; during a restore test, backups are made too.",
)
LOGS = per_run(
    "log_jobs",
    Kind.CHOICE,
    "Run only the jobs that save logs, or skip them. The timers use this, so that logs are saved while other"
    " jobs run.",
    choices=("only", "skip"),
)
FAILED = per_run("failed", Kind.BOOLEAN, "Run only the jobs that failed last time.")
PARALLEL = lasting(
    "parallel",
    Kind.INTEGER,
    "Maximum number of clusters that jobs work on at the same time.",
    default=4,
    metavar="N",
)
TIMING = (
    lasting(
        "default_schedule",
        Kind.TEXT,
        "Cron schedule for jobs that have no `schedule`.",
        # between 23:00 and 04:00 some time zone skips an hour when summer time begins
        default="30 4 * * *",
        has_flag=False,
    ),
    lasting(
        "time_zone",
        Kind.TEXT,
        "Time zone of job schedules, such as Europe/Berlin. Default: this machine's zone.",
        has_flag=False,
    ),
)
#: keys of a job's table; those of the same name at the top of the file are for the whole run
JOB_SETTINGS = {
    setting.name: setting
    for setting in (
        Setting("schedule", Kind.TEXT, "Cron schedule of the job."),
        Setting("all_clusters", Kind.BOOLEAN, "Work on the backups of all machines in the repository."),
        Setting("follow_copies", Kind.BOOLEAN, "Also save the logs to where a copy job takes the backups."),
        Setting("timeout", Kind.SECONDS, "Seconds after which the job's work on one cluster is stopped."),
        Setting(
            "parallel", Kind.INTEGER, "Maximum number of clusters that the job works on at the same time."
        ),
        Setting("pre_hook", Kind.COMMAND, "Program to run before the job."),
        Setting("error_hook", Kind.COMMAND, "Program to run after the job, if it failed for any cluster."),
        Setting("post_hook", Kind.COMMAND, "Program to run after the job."),
        Setting("hook_timeout", Kind.SECONDS, "Seconds after which a hook of the job is killed."),
    )
}
