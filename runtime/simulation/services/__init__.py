"""Tests a service against one machine: invents calls, records answers, and judges them.

The judge shares no code with the compiler or the prover of services.
"""
