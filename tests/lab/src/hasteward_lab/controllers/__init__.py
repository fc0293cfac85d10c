"""Emulations of the controllers in the Kubernetes control plane."""
