"""Evaluates the claims about a cluster on real steps: for `sim`, `explore` and `prove`."""
