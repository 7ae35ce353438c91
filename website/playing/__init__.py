"""Plays stories and calls for the pages: while the site is built, and again in the browser."""
