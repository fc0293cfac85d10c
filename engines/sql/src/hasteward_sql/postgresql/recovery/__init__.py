"""Point-in-time recovery. `pgbackrest` does it on a host; `history`, `live`, `plan` and `recovered` serve any
kind of archive.
"""
