"""Writes files with which other engines run the nodes of a cluster: systemd and Kubernetes."""
