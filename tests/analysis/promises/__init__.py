"""Near misses around logs, seals, `protocol`, inheritance, `coordinate` and conversions of types.

    python -m tests.analysis.promises --programs 5000       all families in turn
    python -m tests.analysis.promises --show 17             one program, its verdicts and its runs

`families.py` writes programs whose own promises are true.  So each green verdict must hold, also
one that is `assumed`.  `runs.py` tests the verdicts in the simulator, and knows nothing of proofs.
"""
