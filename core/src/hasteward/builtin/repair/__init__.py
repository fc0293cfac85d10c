"""The feature repair."""
