"""The feature status."""
