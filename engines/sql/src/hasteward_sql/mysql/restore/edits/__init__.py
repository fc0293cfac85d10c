"""Presents a stored snapshot with a corrected catalog, or converted between MySQL and MariaDB."""
