"""Our own parsers, each as a function of bytes, with valid inputs to start from.

Whatever the bytes are, a function returns or raises BloomishError.
"""

import io
import tempfile
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

import msgpack

from bloomish import Address, Program, SetUnion, channel, ir, table
from bloomish.ir.errors import BloomishError
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.readers.text_decoding import stream_lines
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.input.row_reader import RowReader
from bloomish.runtime.network.framing import MalformedMessage, rows_in_frame
from bloomish.runtime.simulation.linearizability.history import parse_history
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.store.journal import Journal, next_commit_id, read_journal
from bloomish.runtime.store.last_commit_file import CHECKSUM_BYTES, CommitId
from bloomish.targets.program_loading import load


def _lines(data):
    return stream_lines(io.BytesIO(data), "input")


def _load(name, data):
    with tempfile.TemporaryDirectory() as folder:
        (file := Path(folder, name)).write_bytes(data)
        load(str(file))


def dedalus(data):
    _load("input.ded", data)


def pydatalog(data):
    _load("input.dl", data)


def history(data):
    parse_history(_lines(data))


@cache
def _register():
    return load_cluster("bloomish.programs.register")


def story(data):
    parse_story("".join(_lines(data)), "input", _register())


_COLUMNS = [
    ir.Column("n", ir.Plain("int")),
    ir.Column("x", ir.Plain("Any"), nullable=ir.Plain("float")),
    ir.Column("any", ir.Plain("Any")),
]


def feed(data):
    for form in ("", "csv", "tsv", "json"):
        with suppress(BloomishError):
            list(RowReader("input", "t", _COLUMNS, Values()).rows(_lines(data), form, str))


class Receiver(Program):
    said = channel(to=Address, n=int, any=Any, seen=SetUnion(int))
    heard = table(to=Address, n=int, any=Any, seen=SetUnion(int))
    heard <= said


def frame(data):
    """Both evaluators must take the same rows, too."""
    with suppress(MalformedMessage):
        rows_in_frame(data)
    compiled, taken = compile(Receiver), []
    for which in ("auto", "reference"):
        node = make_evaluator(compiled.program, compiled.externals, node="a", which=which)
        node.receive(data)
        node.tick()
        taken.append(node.contents("heard"))
    assert taken[0] == taken[1]


_START = CommitId(0, bytes(CHECKSUM_BYTES))
_COMMITS = [b"first", b"", b"third" * 9]


def _written_journal():
    with tempfile.TemporaryDirectory() as folder:
        file, last = Journal(path := Path(folder, "journal")), _START
        for content in _COMMITS:
            file.write(last := next_commit_id(last, content), content)
            file.mark_synced(last, content)
        file.close()
        return path.read_bytes().rstrip(b"\0")


def journal(data):
    """Damage can lose the last commits, but cannot change or add one."""
    with tempfile.NamedTemporaryFile() as file:
        file.write(data)
        file.flush()
        found = [content for _, content in read_journal(Path(file.name), _START)]
    assert found == _COMMITS[: len(found)]


_WIRE = compile(Receiver).program.collections[0].wire
PARSERS = {
    dedalus: [
        b'p("a", 1)@1; /* c */ q(X, Y+1)@next :- p(X, Y), notin r(X, _), Y > -2;\n'
        b'r(X, count<Y>)@async :- p(X, Y)@1, crash(X, _, Z), Z != Y / 2; // "x"\n'
        b"s(X, T) :- clock(X, X, T);"
    ],
    pydatalog: [
        b"+ link('a', 'b')\npath(X, Y) <= link(X, Z) & path(Z, Y) & ~link(Y, X) & (X != Y)\n"
        b"path(X, Y) <= link(X, Y)\nprint(path('a', Y))\n",
        b"f[1] = 1\nf[N] = N * f[N - 1]\n(n[X] == len_(Y)) <= X.in_((1, 2)) & Y.in_(range_(X))\n"
        b"print(f[3] == X)\n",
    ],
    history: [
        b'[{:process 0, :type :invoke, :f :write, :value [7 #{1.5M "a\\n"}], :time 1} ; c\n'
        b"#_ x #tag {:process 0, :type :ok, :f :write, :value [7 \\a]}]",
        b"INFO jepsen.util - 3 :invoke :cas [1 4]\nINFO jepsen.util - 3 :info :cas :timed-out\n",
        b'{"type": "history", "model": "lock"}\n{"process": "a", "type": "invoke", "f": "read"}\n',
        b'[{"process": 1, "type": "invoke", "f": "read", "value": [1, null], "key": null}]',
    ],
    story: [
        b'# Title\n0.1 client-0 put(1, "x", "one")  # c\nrandom loss=0.1 3 seeds\n'
        b"0.5-2.0 partition client-1|replica-0\n1.5 crash replica-2\n1 jump replica-0 +2\n"
        b'delay client-0>replica-0#3 +1.5\nend replica-* shows no register("x", _)\n'
    ],
    feed: [
        b'Title\nN;x;any;more\n1;1.234,5;"[1, ""a""]";\n(2);;"two\nlines";3\n',
        b'sep=,\n1,2.5,a\n1E3,"1,234",{"bytes": "00"}\n',
        b'[{"n": 1, "x": null, "any": [1, {"a": 2}]},\n [2, 1e3, "b"]]\n',
        'n\tx\tany\r\n1\t2\t"é\r\n'.encode("utf-16"),
    ],
    frame: [msgpack.packb([1, "b", {_WIRE: [["a", 1, [1.5, "é", b"b", None], [1, 2]]]}])],
    journal: [_written_journal()],
}
