"""The reference evaluator, which defines what a program means."""
