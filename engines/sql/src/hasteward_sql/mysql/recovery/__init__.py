"""Point-in-time recovery of MariaDB and MySQL: a dump, then all that was logged since.

The plan reads the logs once, to prove them and to find the last transaction. Only the changes of what the
backup does not hold are left out, because a statement can change any schema. No error is skipped, except on
accounts and on the tables that are named as in doubt.
"""
