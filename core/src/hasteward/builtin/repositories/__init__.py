"""The feature repositories."""
