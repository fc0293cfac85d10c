"""Sequences of our commands and of other people's actions, on real servers.

`targets` are the servers and the directory, `runs` stops a command halfway, `model` has the rules, `game`
plays one move and has it judged, and `moves` says which moves there are. `nights` adds a schedule
and its moves, and `protection` the rules for that. `application` is what runs in the databases.
`test_failover` has two servers, and so a sequence of its own.

A failure names its rule:

1. Acknowledged data is live or kept, unless a command was asked to destroy it.
2. A command changes only what its arguments allow, and its plan says so.
3. An undo gives the state before the last restore of its cluster.
4. A backup is of one moment, restores, and stays as long as the retention says.
5. If the status is 0, all that was due can be restored.
6. An open gap shows in the status, and keeps the last backup without it.
7. The application can write during a backup, and works after a restore, an undo and a discard.
8. The last copy of a large database or folder stays for 30 days after its loss.
9. A check takes no other command's unfinished work for damage.
"""
