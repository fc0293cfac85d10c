"""Point-in-time recovery.

`archives` chooses between the WAL in the repository (`saved_wal`), which `wal_source` and `base_backup` save,
and `pgbackrest`. `history`, `live_server`, `plan` and `recovered_server` serve any kind of archive.
"""
