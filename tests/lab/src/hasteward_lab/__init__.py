"""A local test cluster: an emulated Kubernetes API that runs real database servers."""
