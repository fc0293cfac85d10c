"""The feature about."""
