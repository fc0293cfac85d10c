"""The feature diff."""
