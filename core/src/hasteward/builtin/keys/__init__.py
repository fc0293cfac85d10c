"""The feature keys."""
