"""Reads the cluster. Changes nothing but the token's expiry."""
