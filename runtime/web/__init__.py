"""Serves HTTP: `api/` to the users of a service, and `console/` to its operators."""
