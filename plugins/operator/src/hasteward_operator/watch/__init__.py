"""Cache Kubernetes objects by watching them, and collect their changes."""
