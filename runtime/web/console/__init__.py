"""The console: a page that shows a running cluster.  `app.py` lists its routes."""
