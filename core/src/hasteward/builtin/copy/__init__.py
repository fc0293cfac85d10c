"""The feature copy."""
