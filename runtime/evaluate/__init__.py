"""Runs the ticks of a program: `reference/` defines them, and `plan/` feeds the Rust engine."""
