"""Lets a node go on when a rule fails."""
