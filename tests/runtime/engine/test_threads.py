"""The other threads of a process run while the engine takes a long tick."""

import subprocess
import sys
from collections.abc import Iterator
from threading import Event, Thread

import pytest

from bloomish import Program, compile, function, input, output, variables
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")
a, b = variables("a b")


@function
def share_of(number: int) -> int:
    return 600 // number


class Pairs(Program):
    """No index serves its join, which looks at each pair, and needs Python for a few of them."""

    number = input(a=int)
    found = output(a=int, share=int)

    found(a, share_of(a)) <= (
        number(a) & number(b) & ((a + b) * (a + b) - 2 * a * b == 250_000) & (a < b)
    )


@pytest.fixture
def no_forced_switches() -> Iterator[None]:
    """Let a thread run only if the one that has the interpreter lock releases it."""
    before = sys.getswitchinterval()
    sys.setswitchinterval(1_000)
    yield
    sys.setswitchinterval(before)


@pytest.mark.usefixtures("no_forced_switches")
def test_a_long_tick_lets_threads_run_and_a_short_one_does_not() -> None:
    made, go, has_run = compile(Pairs), Event(), list[bool]()
    node = make_evaluator(made.program, made.externals, which="engine")
    node.tick()
    thread = Thread(target=lambda: has_run.append(go.wait()), daemon=True)
    thread.start()
    go.set()
    for _ in range(200):
        node.insert("number", [(300,), (400,)])
        assert node.tick().events == {"found": [(300, 2)]} and not has_run
    for _ in range(1_000):  # the system may be slow to wake the thread
        node.insert("number", [(n,) for n in range(1, 1_000)])
        assert node.tick().events == {"found": [(140, 4), (176, 3), (300, 2)]}
        if has_run:
            break
    assert has_run
    node.insert("number", [(n,) for n in range(999, -1, -1)])
    with pytest.raises(TickFailed, match="by zero"):
        node.tick()


IN_THREADS = """
import threading
def call():
    from bloomish import ir
    from bloomish.runtime.client.service import call_encoding as wire
    wire._engine.Forms([wire.type_data(wire.Values(), ir.Plain("str"))], 1000)
    print("called")
for _ in range(4):
    thread = threading.Thread(target=call)
    thread.start()
    thread.join()
"""


@pytest.mark.slow
def test_the_thread_that_first_needs_the_engine_may_end():
    done = subprocess.run([sys.executable, "-c", IN_THREADS], capture_output=True, text=True)
    assert (done.returncode, done.stdout.count("called")) == (0, 4)
