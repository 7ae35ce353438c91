"""Applications that are written as services: for one machine, and replicated by bloomish."""
