"""What the logins to all databases share: credentials, TLS and environment variables."""
