"""Puts small mistakes into the product, one at a time, and asks the tests whether they notice.

    make mutation IN=analysis/rules

A mistake that no test notices is a *survivor*. Either a test is missing, or the mistake changes
nothing that anybody could observe. Such an equivalent mutant belongs in `equivalent/`, with the
reason.

| what | tool |
|---|---|
| functions in Python | mutmut makes the mutants; `trials.py` runs the tests that reach each one |
| rules of the programs | `rules.py`: mutmut leaves code outside of functions alone |
| the engine in Rust | cargo-mutants |
"""
