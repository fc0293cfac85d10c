"""What a repository stores: snapshots with their tags and manifests, and the records about them."""
