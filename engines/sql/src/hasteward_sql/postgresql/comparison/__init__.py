"""The PostgreSQL side of ``diff --rows``: reads rows from dumps, and writes the SQL that puts them back."""
