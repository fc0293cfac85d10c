"""The settings of `run`, and those that a job has of its own."""

from __future__ import annotations

from hasteward.config.setting import Kind, Setting, lasting, per_run

#: the schedule of a job that only runs by hand
NEVER = "never"

ONLY = Setting("only", Kind.LIST, "Only the jobs with these names.", metavar="NAME...", in_file=False)
DUE = per_run(
    "due",
    Kind.BOOLEAN,
    "Only what is due by its schedule, or to be retried. Nothing while another run of the file is at work.",
)
FAILED = per_run("failed", Kind.BOOLEAN, "Only what failed the last time.")
QUIET = per_run("quiet", Kind.BOOLEAN, "Print only failures and gaps. `get runs` has the log.", short="-q")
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
        "Schedule of the jobs that have none, as five fields of cron.",
        # between 23:00 and 04:00 some time zone skips an hour when summer time begins
        default="30 4 * * *",
        has_flag=False,
    ),
    lasting(
        "time_zone",
        Kind.TEXT,
        "Time zone of the schedules of jobs, such as Europe/Berlin; by default that of this machine.",
        has_flag=False,
    ),
)
#: keys of a job's table; those of the same name at the top of the file are for the whole run
JOB_SETTINGS = {
    setting.name: setting
    for setting in (
        Setting("schedule", Kind.TEXT, "When it is due."),
        Setting("all_clusters", Kind.BOOLEAN, "Work on the backups of all machines in the repository."),
        Setting("timeout", Kind.SECONDS, "Seconds after which it is stopped for a cluster."),
        Setting("parallel", Kind.INTEGER, "Maximum number of its clusters at the same time."),
        Setting("pre_hook", Kind.COMMAND, "Program to run before it."),
        Setting("error_hook", Kind.COMMAND, "Program to run after it, if it has failed for a cluster."),
        Setting("post_hook", Kind.COMMAND, "Program to run after it."),
        Setting("hook_timeout", Kind.SECONDS, "Seconds after which one of these programs is killed."),
    )
}
