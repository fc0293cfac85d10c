"""Rules over a listing of backups: history, ``latest``, sizes, contents, retention and free space."""
