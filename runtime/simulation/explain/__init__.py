"""Explains the plan of a service: counterexamples that are replayed on the reference evaluator."""
