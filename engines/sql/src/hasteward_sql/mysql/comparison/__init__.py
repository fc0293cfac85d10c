"""MariaDB's and MySQL's part of ``diff --rows``: reading dumps, and the script that puts rows back."""
