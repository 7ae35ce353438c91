"""Translate rules into plans that the engine executes."""
