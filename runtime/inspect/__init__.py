"""Asks a node, a store or a trace about rows: `query/` selects them, and `why/` explains them."""
