"""Let a machine's first backup go before its first log job.

After a recovery, the saved logs end with the lost server, and that backup starts the next ones.
"""

from __future__ import annotations

from collections.abc import Sequence

from hasteward_hosts.jobs.state.history import JobHistory, has_only_waited

AWAITS_FIRST_BACKUP = "it waits for the first backup on this machine"


def awaits_first_backup(logs: str, backups: Sequence[str], others: Sequence[str]) -> bool:
    """Return whether the job `logs` waits for its cluster's `backups`. All jobs are given by their keys.

    It waits once for the other timer to start, and then only while that runs one of its jobs, the `others`.
    So it does report a break if the backup fails or does not come.
    """
    last = JobHistory(logs).last()
    if not (backups and has_only_waited(last)) or any(JobHistory(key).last() for key in backups):
        return False
    return last is None or any(JobHistory(key).is_running() for key in others)
