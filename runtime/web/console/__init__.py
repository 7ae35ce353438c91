"""The console: a page that shows a running cluster.  `routes.py` lists its routes."""
