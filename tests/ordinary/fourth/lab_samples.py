"""Scanners resend sample results until two of three archives have signed for them.

Expected (model-labelled): nothing. The archives keep a set, the acknowledgements are a set for
each result, and the quorum is a threshold. Only the retries depend on what is still missing.
"""

from bloomish import Address, Cluster, Key, Program, SetUnion, _, channel, here, input, notin
from bloomish import output, periodic, roster, size, table, variables

to, scanner, archive, sample, value, who = variables("to scanner archive sample value who")


class Wire(Program):
    store = channel(to=Address, scanner=Address, sample=str, value=int)
    stored = channel(to=Address, archive=Address, sample=str, value=int)


class Scanner(Wire):
    archives = roster("archive")
    retry = periodic(0.5)
    measure = input(sample=str, value=int)
    results = table(sample=str, value=int, durable=True)
    acked = table(sample=str, value=int, archive=Address, durable=True)
    signers = table(sample=Key(str), value=Key(int), who=SetUnion(Address), durable=True)
    safe = output(sample=str, value=int)

    results(sample, value) <= measure(sample, value)
    Wire.store(to, here, sample, value) <~ (
        retry(_) & results(sample, value) & archives(to) & notin(acked(sample, value, to))
    )
    acked(sample, value, archive) <= Wire.stored(_, archive, sample, value)
    signers(sample, value, {archive}) <= acked(sample, value, archive)
    safe(sample, value) <= signers(sample, value, who) & (size(who) >= 2)


class Archive(Wire):
    kept = table(sample=str, value=int, durable=True)

    kept(sample, value) <= Wire.store(_, _, sample, value)
    Wire.stored(scanner, here, sample, value) <~ Wire.store(_, scanner, sample, value)


cluster = Cluster(scanner=Scanner * 2, archive=Archive * 3)
ORDERS = {}


def play(run):
    run.insert("scanner-0", "measure", ("s1", 4), ("s2", 7))
    run.insert("scanner-1", "measure", ("s1", 5))
    run.go(2)
    run.quiet()
    for i in range(3):
        assert sorted(run.rows(f"archive-{i}", "kept")) == [("s1", 4), ("s1", 5), ("s2", 7)]
    assert set(run.outputs("scanner-0", "safe")) == {("s1", 4), ("s2", 7)}
