"""Point-in-time recovery.

`pgbackrest` recovers on a host. `history`, `live`, `plan` and `recovered` serve any kind of archive.
"""
