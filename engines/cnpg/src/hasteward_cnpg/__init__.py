"""The engine for PostgreSQL under CloudNativePG."""
