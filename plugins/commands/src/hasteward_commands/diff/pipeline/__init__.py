"""Compare the rows of a snapshot with the live data, or with a second snapshot.

`sides` chooses the snapshots, `databases` chooses what is compared in them, and `run` calls the engine. The
cluster is only read and never locked, so backups and repairs go on meanwhile.
"""
