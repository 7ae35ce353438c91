"""Takes rows in, takes ticks, commits them, and lets the results leave."""
