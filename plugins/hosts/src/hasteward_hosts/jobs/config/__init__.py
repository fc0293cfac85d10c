"""Read the job tables of the configuration file, and turn them into requests."""
