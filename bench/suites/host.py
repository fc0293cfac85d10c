"""PostgreSQL's backup by the timer, and its backup and restore by the console's API, against the pipe."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from host_setup import configured, console
from measure import Taken, hasteward
from postgresql_server import started
from round_trip import PIPE, the_pipe
from shapes import POSTGRESQL, application
from trial import OURS, Comparison, Trial, Way

SECTIONS = """
[clusters.pg]
engine = "standalone"
db_type = "postgres"
via = "{via}"

[jobs.backup]
"""


def comparisons(trial: Trial) -> Iterator[Comparison]:
    megabytes = trial.amount(small=1, usual=100)
    with started("host") as server:
        stored, plain, data = server.stored, the_pipe(server), f"{megabytes:,} MB"
        server.fill(application(trial.random(), POSTGRESQL, megabytes))
        content = server.content()
        environment = configured(stored.folder, stored.fresh(OURS), SECTIONS.format(via=server.client))
        pipe_backup = partial(plain.back_up, **stored.at(PIPE))

        def timer() -> Taken:
            """A new job is due at once."""
            taken = hasteward("run", "--due", "--quiet", **environment)
            assert hasteward("get", "backups", "-c", "pg", **environment).data["backups"]
            return taken

        ways = {
            OURS: Way(timer, partial(stored.fresh, OURS)),
            PIPE: Way(pipe_backup, partial(stored.fresh, PIPE)),
        }
        yield from trial.compare(f"backup by the timer, {data}", ways)

        with console(environment, "pg") as served:
            backup = partial(served.carry_out, "backup", "pg")
            yield from trial.against(f"next backup by the console, {data}", backup, PIPE, pipe_backup)

            def restore() -> Taken:
                taken = served.carry_out("restore", "pg", snapshot="latest")
                assert server.content() == content
                return taken

            pipe_restore = partial(plain.restore, **stored.at(PIPE))
            yield from trial.against(
                f"restore by the console, {data}", restore, PIPE, pipe_restore, server.drop
            )
