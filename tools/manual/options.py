"""commands.md and configuration.md, from the tables that the command line is made of."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from pieces import anchor, code, table

from hasteward import Argument
from hasteward.cli.catalog import Catalog, installed
from hasteward.cli.cluster_tables import CLUSTER_SETTINGS
from hasteward.cli.command import WORK_CODES
from hasteward.cli.parsing import help_text
from hasteward.cli.parsing.global_flags import unused_flags
from hasteward.cli.shared import BASIC, CLUSTER, REPOSITORY
from hasteward.config.setting import Kind, Setting, engine_settings
from hasteward.domain.option import LARGEST_INTEGER
from hasteward_commands.inference.repositories import REPOSITORY_SETTINGS
from hasteward_hosts.jobs.config.tables import job_settings
from hasteward_hosts.jobs.settings import JOB_SETTINGS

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
    yield "This page has the `--help-all` of every command. Shared options go before or after the command."
    yield "An option that is not given is taken from its environment variable, then from the"
    yield "[configuration file](configuration.md), then from its default."
    yield ""
    specs = CATALOG.specs()
    rows = [(f"[`{name}`](#{anchor('hasteward ' + name)})", spec.help) for name, spec in specs.items()]
    yield from table(("command", "what it does"), rows)
    yield "[Plugins](../developers/plugins.md) add more commands. [The console](../operate/console.md) adds"
    yield "`hasteward console` and `hasteward get locks`. `hasteward-lab` adds `hasteward lab`,"
    yield "which runs a [local practice cluster](../developers/lab.md)."
    yield ""
    yield "## Shared options"
    yield ""
    for subject, group in SHARED.items():
        yield f"### {subject.capitalize()}"
        yield ""
        yield from options([one for one in group if subject == "cluster" or one not in CLUSTER], {})
    takers = ", ".join(code(name) for name, command in CATALOG.commands().items() if command.ignores)
    flags = ", ".join(code(setting.flag) for setting in unused_flags((), frozenset()))
    yield f"These flags are global: {flags}. A script can pass them to each of {takers}."
    yield "If a flag has no effect, as in `triage --no-escrow`, the command prints a warning."
    yield "If ignoring the flag would change data that you did not name, the command exits with status 2."
    yield "Examples are `prune --snapshot ID` and `serve -c NAME`."
    yield ""
    yield "Every command has the options for the output, `-h` or `--help`, and `--help-all`."
    yield "Below, an [exit status](codes.md#exit-statuses) is explained only if it has a special meaning."
    yield ""
    for name in specs:
        yield from command_section(name)
    yield from engine_options()


def engine_options() -> Iterator[str]:
    """Render the options that each engine adds to the commands."""
    yield "## Options of engines"
    yield ""
    for engine, settings in sorted(engine_settings(installed().plugins().options).items()):
        with_flag = [setting for setting in settings if setting.has_flag]
        if not with_flag:
            continue
        notes = {
            setting.name: f"{setting.help.rstrip('.')}. Only for {', '.join(map(code, setting.verbs))}."
            for setting in with_flag
            if setting.verbs
        }
        yield f"### Engine {engine}"
        yield ""
        yield from options(with_flag, notes)


def command_section(name: str) -> Iterator[str]:
    """One command."""
    command = CATALOG[name]
    own, shared = help_text.split(command, CATALOG.settings_of(name))
    words = "".join(f" {_usage(argument)}" for argument in command.arguments)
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


def _usage(argument: Argument) -> str:
    word = "|".join(argument.choices) or argument.name.upper()
    if argument.several:
        word += "..."
    return word if argument.required else f"[{word}]"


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


def kind_cell(setting: Setting) -> str:
    """The choices, or else the kind with its own limit."""
    if setting.maximum != LARGEST_INTEGER:
        return f"{setting.kind.value}, at most {setting.maximum}"
    return ", ".join(map(code, setting.choices)) or setting.kind.value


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
hasteward takes each setting from the first of these sources that has a value:

1. its flag,
2. its environment variable (if two are listed and set, the first wins),
3. its key in the configuration file,
4. its default.

`hasteward config show` prints the value and the source of every setting. Secrets are shown as `***`.

## The file

The configuration file is TOML. The key of a setting is its long flag, with `_` instead of `-`.
hasteward reads only one file, chosen in this order:

1. The file named by `--config` or `HASTEWARD_CONFIG`. This file must exist.
2. `hasteward/config.toml` in `XDG_CONFIG_HOME` (by default `~/.config`), if it exists.
3. `/etc/hasteward/config.toml`, if it exists. If you may not read it, commands that lack a setting say so.

```toml
backups_path = "/backups/restic"
restic_password_file = "/etc/hasteward/password"
require_mount = true
stall_timeout = 120
```

An unknown key, a wrong type, or a setting that a file may not hold is an error (exit status 3).
hasteward warns if other users can read a file with `restic_password`, a notification URL or a ping URL.

## Clusters, repositories and jobs

Named sections follow the top-level settings. They define the [scheduled jobs](../operate/schedules.md) of
[`hasteward run`](commands.md#hasteward-run). Other commands accept a repository's NAME instead of a path, and
a cluster's NAME after `-c`.
A repository's `kubeconfig` and `context` are used only to read its Secret or BackupRepository.

| section | keys |
| --- | --- |
| `[clusters.NAME]` | {clusters}, and the options of its engine. `cluster` is NAME unless it is set. |
| `[repositories.NAME]` | {repositories} |
| `[jobs.NAME]` | `command` ({commands}), by default NAME; its options; {own} |

A job's `clusters` and `repositories` are lists of section names. Without `clusters`, the job covers all
clusters in the file. Without `repositories`, the job uses the top-level `backups_path`, or all repositories
if that is not set.

With a single cluster, its settings and `cluster = "NAME"` can go at the top. Only jobs then need sections.
A value in a section overrides the environment, the top of the file and the default.
A section cannot contain a password, only the password's source.

With `[clusters.wiki]`, `hasteward restore -c wiki` needs no other option, and its plan names the section.
The repository is `backups_path` if that is set. Otherwise it is the first repository that a job names for
the cluster, or else the first repository in the file.

hasteward does not use the cluster's section in these cases:

* A flag or variable gives another engine, namespace, context or `--via`, or a flag gives another kubeconfig.
  hasteward then assumes another cluster with the same name, and prints a warning.
* You give `-e`, and the section's `cluster` differs from its NAME.
* You give `-e`, and your flags match another section equally well.

| if you omit | hasteward takes it from |
| --- | --- |
| `-c` | [`--snapshot ID`](../recovery/restore.md), else the only `[clusters.NAME]` |
| `--backups-path` | the repository that has `--snapshot ID`, else the only `[repositories.NAME]` |
| any repository | `RESTIC_REPOSITORY` or `RESTIC_REPOSITORY_FILE`. `prune` needs `--yes`; jobs ignore both |
| any repository and both variables | [the cluster's BackupPolicy](../operate/operator.md) |
| `-n` | the kubeconfig's context; if that has none, the only namespace with a cluster of that name |

In Kubernetes, `restore`, `repair`, `undo` and `discard` never default to the only `[clusters.NAME]`.

## The cluster

hasteward finds the API server and the credentials as `kubectl` does. It tries `--kubeconfig`, the files in
`KUBECONFIG`, `~/.kube/config`, and finally the pod's service account.
If several files set the current context or define the same name, the first file wins.
`as`, `as-groups`, `proxy-url`, token files, credential plugins and the OIDC `auth-provider` are supported.
A credential plugin can print a login address or ask for a code, whatever the output format.
It reads standard input only if that is a terminal.
If a token expires during a run, hasteward renews it after the 401, and repeats that request once.

An exec that is silent for 10 seconds is pinged, so that a load balancer does not cut it as idle.
No ping gets through while the database reads nothing of a load that has filled the connection's buffers.
If the connection to the API server or to a member is lost, the command exits with status 4.

Without `-n`, hasteward uses the context's namespace. Without `-e`, hasteward asks every engine for its
clusters. If all engines answer and exactly one has the cluster, that engine is used.

With `--via`, the namespace defaults to the short host name, so that several hosts can share a repository.
The host is the target of `ssh`, or otherwise this machine.
With `--via ''`, hasteward uses the context's namespace if there is one.

## Options of engines

Engines add [their own options](commands.md#options-of-engines), which `--help-all` also explains.
Set them like any other setting: `--db-type`, `HASTEWARD_DB_TYPE`, or `db_type` in the file.
The selected engine interprets the value. A flag of another engine is an error.

## Values

* **boolean**: in the file `true` or `false`; in a variable 1, t, true, yes, on or 0, f, false, no, off.
  An empty variable means false. For `NO_COLOR`, every other value means true.
* **seconds**: a number from 0.001 to 2000000, which is about 23 days.
* **integer**: a whole number from 0 to 9007199254740991, unless the setting names a lower limit.
* **list**: repeat the flag, use commas in a variable, or write an array of strings in the file.
* **command**: a program and its arguments, split into words as a shell does, or an array of strings.
  No shell runs the command, so `|`, `$NAME` and `~` are not interpreted.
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
            kind_cell(one),
            default_cell(one),
        )
        for one in SETTINGS
    ]
    yield from table(("setting", "flag", "environment", "in the file", "value", "default"), rows)
    yield "[Commands](commands.md) explains the settings that have a flag. These settings have no flag:"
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
