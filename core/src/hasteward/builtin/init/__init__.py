"""The feature init."""
