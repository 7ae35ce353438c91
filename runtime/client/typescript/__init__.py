"""The client for browsers and Node: `module.py` writes it, around `connection.ts`."""
