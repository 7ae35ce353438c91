"""Serves a service over HTTP.  `entry.py` has `bloomish.asgi`, and `app.py` the routes."""
