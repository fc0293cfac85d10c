"""Run programs in a pod or on a host, and prove that their input and output are complete."""
