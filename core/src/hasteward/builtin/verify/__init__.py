"""The feature verify."""
