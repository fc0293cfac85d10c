"""The feature triage."""
