"""Turns the dumps of mysqldump and mariadb-dump into backups, by way of a scratch server."""
