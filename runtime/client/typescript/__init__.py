"""The client for browsers and Node: `codegen.py` writes it, around `connection.ts`."""
