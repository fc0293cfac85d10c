"""Point-in-time recovery.

`pgbackrest` recovers on a host. `history`, `live_server`, `plan` and `recovered_server` serve any kind of
archive.
"""
