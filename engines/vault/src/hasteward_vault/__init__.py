"""The vault engine: Vault and OpenBao with Raft storage."""
