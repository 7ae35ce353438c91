"""Processes of nodes: started, supervised and stopped."""
