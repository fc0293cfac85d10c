"""The Kubernetes API over HTTPS, and processes in pods over WebSocket. Imported only when a
cluster is used.
"""
