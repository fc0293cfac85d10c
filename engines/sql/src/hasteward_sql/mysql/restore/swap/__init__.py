"""Makes loaded schemas and tables live by RENAME, and finishes or reverts interrupted swaps."""
