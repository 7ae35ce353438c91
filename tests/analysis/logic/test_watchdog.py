"""The solver is stopped by processor time in each kind of search."""

from contextlib import contextmanager
from threading import Event

from bloomish.analysis.logic import solver


def test_the_search_of_the_classifier_is_watched(monkeypatch):
    @contextmanager
    def gives_up(interrupt, steps):
        stuck = Event()
        if steps == 1:
            stuck.set()
        yield stuck

    monkeypatch.setattr(solver, "interrupt_on_timeout", gives_up)
    script = "(declare-const x Int) (declare-const y Int) (assert (= (* x y y) (+ x 1234567)))"
    assert solver.run_z3(script, 1)[0].result == "stuck"
