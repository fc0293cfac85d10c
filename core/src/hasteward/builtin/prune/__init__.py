"""The feature prune."""
