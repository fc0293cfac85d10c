"""Authentication and authorization: identities, RBAC, access reviews."""
