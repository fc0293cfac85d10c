"""The feature mount."""
