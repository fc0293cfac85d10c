"""The feature s3."""
