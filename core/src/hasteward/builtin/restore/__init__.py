"""The feature restore."""
