"""The HTTP API, the pages and their forms."""
