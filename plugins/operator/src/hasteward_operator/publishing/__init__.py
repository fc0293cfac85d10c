"""Publish what the operator finds and does: annotations, Events, status and notifications."""
