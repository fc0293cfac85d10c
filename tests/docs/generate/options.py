"""commands.md and configuration.md, from the tables that the command line is made of."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from pieces import anchor, code, table

from hasteward.builtin.hosts.jobs.config.tables import job_settings
from hasteward.builtin.hosts.jobs.settings import JOB_SETTINGS
from hasteward.cli.catalog import Catalog
from hasteward.cli.command import WORK_CODES
from hasteward.cli.inference.clusters import CLUSTER_SETTINGS
from hasteward.cli.inference.repositories import REPOSITORY_SETTINGS
from hasteward.cli.parsing import help_text
from hasteward.cli.parsing.global_flags import unused_flags
from hasteward.cli.parsing.parser import VerbCommand
from hasteward.cli.shared import BASIC, CLUSTER, REPOSITORY
from hasteward.config.setting import Kind, Setting

CATALOG = Catalog()
SETTINGS = CATALOG.every_setting()
JOBS = [name for name, command in CATALOG.commands().items() if command.job]
#: what each group of shared options is called on the page
SHARED = {"cluster": CLUSTER, "repository": REPOSITORY, "output": BASIC}
#: what a status means unless the command says otherwise
USUAL = {0: "done", 1: "failed", 2: "usage", 130: "interrupted"} | WORK_CODES


def commands() -> Iterator[str]:
    """Every command: its help, its options, its exit codes."""
    yield "# Commands"
    yield "What `--help-all` says, in one page. Shared options may stand before or after the command."
    yield "An option that is not given is taken from its environment variable, then from the"
    yield "[configuration file](configuration.md), then from its default."
    yield ""
    specs = CATALOG.specs()
    rows = [(f"[`{name}`](#{anchor('hasteward ' + name)})", spec.help) for name, spec in specs.items()]
    yield from table(("command", "what it does"), rows)
    yield "[Plugins](../how-to/write-a-plugin.md) add others: [the console](../how-to/use-the-console.md)"
    yield "adds `hasteward console` and `hasteward get locks`; `hasteward-lab` adds `hasteward lab`,"
    yield "a cluster in a box ([tutorial](../tutorial/first-backup-and-restore.md))."
    yield ""
    yield "## Shared options"
    yield ""
    for subject, group in SHARED.items():
        yield f"### {subject.capitalize()}"
        yield ""
        yield from options([one for one in group if subject == "cluster" or one not in CLUSTER], {})
    takers = ", ".join(code(name) for name, command in CATALOG.commands().items() if command.ignores)
    flags = ", ".join(code(setting.flag) for setting in unused_flags(()))
    yield f"These flags are global: {flags}. A script can pass them to each of {takers}."
    yield "A command that has no use for one warns, as `triage --no-escrow` does. If it would change other"
    yield "data than the flag names, it ends with 2 instead, as `prune --snapshot ID` and `serve -c NAME` do."
    yield ""
    yield "Every command has the options for the output, `-h` or `--help`, and `--help-all`."
    yield "Below, an [exit status](exit-codes.md) is explained only where it means something more specific."
    yield ""
    for name in specs:
        yield from command_section(name)


def command_section(name: str) -> Iterator[str]:
    """One command."""
    command = CATALOG[name]
    own, shared = help_text.split(command, CATALOG.settings_of(name))
    parameters = VerbCommand(name, CATALOG).params
    words = "".join(f" {one.metavar}" for one in parameters if one.param_type_name == "argument")
    yield f"## hasteward {name}"
    yield ""
    yield f"`hasteward {name}{words}`: {command.help} {command.details}"
    yield ""
    yield from ("```", *command.examples, "```", "")
    if command.every_setting:
        return
    if own := [one for one in own if one.name in command.notes or one not in CLUSTER]:
        yield from options(own, command.notes)
    accepted = [one for one in command.settings if one not in own and one.has_flag]
    whole = [
        subject for subject in shared if subject != "output" and set(SHARED[subject]) <= set(command.settings)
    ]
    single = [code(one.flag) for one in accepted if not any(one in SHARED[subject] for subject in whole)]
    if also := [*(f"those for the [{subject}](#{subject})" for subject in whole), *single]:
        yield f"Shared options: {', '.join(also)}."
    statuses = help_text.statuses(command)
    said = (str(status) if text == USUAL.get(status) else f"{status} ({text})" for status, text in statuses)
    yield f"Exit status: {', '.join(said)}."
    yield ""


def options(settings: Iterable[Setting], notes: Mapping[str, str]) -> Iterator[str]:
    """The options of a command as a table."""
    rows = [
        (flag_cell(one), notes.get(one.name, "") or one.help, env_cell(one), default_cell(one))
        for one in settings
    ]
    yield from table(("option", "meaning", "environment", "default"), rows)


def flag_cell(setting: Setting) -> str:
    """``-o``, ``--file FILE``."""
    value = setting.metavar or "|".join(setting.choices)
    if setting.kind is Kind.BOOLEAN:
        long = code(setting.flag) + (f", `--no-{setting.flag[2:]}`" if setting.negated else "")
    else:
        long = code(f"{setting.flag} {value}")
    return f"{code(setting.short)}, {long}" if setting.short else long


def env_cell(setting: Setting) -> str:
    """The variables, first choice first."""
    return ", ".join(map(code, setting.env))


def default_cell(setting: Setting) -> str:
    """The default, where there is one."""
    match setting.default:
        case None | ():
            return ""
        case tuple():
            return ", ".join(map(code, setting.default))
        case bool():
            return "yes" if setting.default else "no"
        case float():
            return code(int(setting.default))
        case _:
            return code(setting.default)


CONFIGURATION = """\
A setting is taken from the first of these that has it:

1. its flag,
2. its environment variable (of two, the first named one that is set),
3. its key in the configuration file,
4. its default.

`hasteward config show` prints every setting, what it is worth now, and where that came from;
a secret is shown as `***`.

## The file

TOML, one key per setting: its name in the table below, which is the long flag with `_` for `-`.
The file is `--config FILE`, else `HASTEWARD_CONFIG`, else `hasteward/config.toml` below `XDG_CONFIG_HOME`,
else `~/.config/hasteward/config.toml`; where that does not exist,
`/etc/hasteward/config.toml` if you may read it. If you may not, commands that miss it say so.
A file that was named must exist; the default one need not.

```toml
backups_path = "/backups/restic"
restic_password_file = "/etc/hasteward/password"
require_mount = true
stall_timeout = 120
```

An unknown key, a wrong type, or a setting that a file may not hold is an error (exit status 3).
A file that others can read brings a warning if it holds `restic_password`, or a URL for messages or pings.

## Clusters, repositories and jobs

Below the settings may follow tables with names. [`hasteward run`](commands.md#hasteward-run) works by them
([how to use them](../how-to/schedule-jobs.md)). Other commands take the NAME of a repository in
place of a path, and the NAME of a cluster after `-c`.
The `kubeconfig` and `context` of a repository lead to its Secret or BackupRepository, never to a database.

| table | keys |
| --- | --- |
| `[clusters.NAME]` | {clusters}, and the options of its engine. `cluster` is NAME unless it is set. |
| `[repositories.NAME]` | {repositories} |
| `[jobs.NAME]` | `command` ({commands}), by default NAME; its options; {own} |

`clusters` and `repositories` of a job are lists of such names. Without `clusters` all of the file are meant;
without `repositories` the one that `backups_path` at the top names, or all if there is none.
What a table does not set is taken from the environment, from the top of the file, or is the default.
What it sets overrides the environment. A password itself cannot stand in a table, only where it is.

With `[clusters.wiki]`, `hasteward restore -c wiki` needs nothing else, and its plan names the table. The
repository is `backups_path`, else the first one that a job names for the cluster, else the first of the file.
The table is not used if a flag or a variable gives another engine, namespace, context or `--via`, or a flag
another kubeconfig: that is another cluster of the same name, and a warning says so. Nor is it used
with `-e` if it renames the cluster, or if the flags fit another table just as well.

| left out | is taken from |
| --- | --- |
| `-c` | [`--snapshot ID`](../how-to/restore.md#restore-by-an-id-alone), else the only `[clusters.NAME]` |
| `--backups-path` | the repository that has `--snapshot ID`, else the only `[repositories.NAME]` |
| any repository | `RESTIC_REPOSITORY` or `RESTIC_REPOSITORY_FILE`. `prune` needs `--yes`; jobs ignore both |
| these too | [the cluster's policy](../how-to/run-the-operator.md#name-only-the-cluster) |
| `-n` | the kubeconfig's context; if that has none, the only namespace with a cluster of that name |

In Kubernetes, `restore`, `repair`, `undo` and `discard` never take a cluster just because it has the only
table.

## The cluster

Which API server is spoken to, and as whom, is found as `kubectl` finds it: `--kubeconfig`, else the files
that `KUBECONFIG` lists, else `~/.kube/config`, and only then the service account of the pod.
In a list the first current context, and the first entry of a name, count.
`as`, `as-groups`, `proxy-url`, token files and credential plugins are honoured.
Where no namespace is given, the one of the context is meant. Where no engine is given, it is the one that
lists the cluster, if every engine's list could be read and only one has it.

With `--via`, the namespace is by default the host's name without its domain, so that hosts can share a
repository: the one after `ssh`, else this machine's. `--via ''` takes the context's namespace if it has one.

## Options of engines

An engine may add options of its own; `hasteward backup --help-all` explains those of every installed engine.
They are set like all others: `--db-type`, `HASTEWARD_DB_TYPE`, or `db_type` in the file.
The engine that `--engine` chooses says how a value is read; a flag of another engine is an error.

## Values

* **boolean**: in the file `true` or `false`; in a variable 1, t, true, yes, on or 0, f, false, no, off.
  An empty variable is a no. `NO_COLOR` is a yes whatever its value, unless it is empty.
* **seconds**: a number above 0, a fraction too.
* **integer**: a whole number, 0 or more.
* **list**: give the flag several times; separate by commas in a variable; in the file a list of texts.
* **command**: a program and its arguments, split into words as a shell does, or in the file a list of texts.
  No shell runs it: `|`, `$NAME` and `~` mean nothing.
* An empty variable of any other kind counts as not set.

## Settings
"""


def configuration() -> Iterator[str]:
    """Precedence, the file, and every setting."""
    yield "# Configuration"
    yield CONFIGURATION.format(
        clusters=", ".join(map(code, CLUSTER_SETTINGS)),
        repositories=", ".join(map(code, REPOSITORY_SETTINGS)),
        commands=", ".join(map(code, JOBS)),
        own=", ".join(map(code, ("clusters", "repositories", *JOB_SETTINGS))),
    )
    rows = [
        (
            code(one.name),
            ", ".join(map(code, filter(None, (one.flag, one.short)))) or "none",
            env_cell(one),
            _place(one),
            ", ".join(map(code, one.choices)) or one.kind.value,
            default_cell(one),
        )
        for one in SETTINGS
    ]
    yield from table(("setting", "flag", "environment", "in the file", "value", "default"), rows)
    yield "[Commands](commands.md) explains those with a flag. The others belong to a machine:"
    yield ""
    yield from (f"* `{one.name}`: {one.help}" for one in SETTINGS if not one.has_flag)


def _place(setting: Setting) -> str:
    """Where in the file a setting may stand."""
    if setting.in_file:
        return "yes"
    if setting.name in CLUSTER_SETTINGS:
        return "only in `[clusters.NAME]`"
    of_jobs = any(setting.name in job_settings(CATALOG[command]) for command in JOBS)
    return "only in `[jobs.NAME]`" if of_jobs else "no"
