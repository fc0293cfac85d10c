"""Run tasks as Jobs or as threads, and record them as Kubernetes objects."""
