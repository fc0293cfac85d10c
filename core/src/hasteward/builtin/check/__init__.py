"""The feature check."""
