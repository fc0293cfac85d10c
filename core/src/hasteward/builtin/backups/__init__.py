"""The feature backups."""
