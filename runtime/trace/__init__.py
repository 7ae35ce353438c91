"""Recorded runs, and their pictures."""
