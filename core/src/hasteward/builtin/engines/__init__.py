"""The feature engines."""
