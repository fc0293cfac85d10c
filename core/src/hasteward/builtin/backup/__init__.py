"""The feature backup."""
