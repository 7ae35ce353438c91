"""Mail goes to the shard of its mailbox, which keeps a quota and copies its usage to a standby.

Expected (model-labelled): a queue at each shard, since the quota depends on the order. Each
standby follows its one shard over a FIFO channel with a queue. No log and no commit.
"""

from bloomish import Address, Cluster, Key, Program, _, channel, function, here, index, input
from bloomish import notin, output, roster, scratch, table, variables

to, box, mail, kb, n, gate = variables("to box mail kb n gate")


@function
def home(box: str) -> int:
    return sum(box.encode()) % 2


class Wire(Program):
    deliver = channel(to=Address, gate=Address, box=str, mail=str, kb=int)
    bounce = channel(to=Address, mail=str)
    usage = channel(to=Address, box=str, kb=int)


class Gateway(Wire):
    shards = roster("shard")
    numbered = scratch(n=Key(int), node=Address)
    send = input(box=str, mail=str, kb=int)
    bounced = output(mail=str)

    numbered(index(to), to) <= shards(to)
    Wire.deliver(to, here, box, mail, kb) <~ send(box, mail, kb) & numbered(home(box), to)
    bounced(mail) <= Wire.bounce(_, mail)


class Shard(Wire):
    standbys = roster("standby")
    numbered = scratch(n=Key(int), node=Address)
    used = table(box=Key(str), kb=int, durable=True)
    stored = table(box=str, mail=str, durable=True)
    after = scratch(gate=Address, box=str, mail=str, kb=int)

    numbered(index(to), to) <= standbys(to)
    after(gate, box, mail, n + kb) <= Wire.deliver(_, gate, box, mail, kb) & used(box, n)
    after(gate, box, mail, kb) <= Wire.deliver(_, gate, box, mail, kb) & notin(used(box, _))
    used(box, n) <+- after(_, box, _, n) & (n <= 100)
    stored(box, mail) <+ after(_, box, mail, n) & (n <= 100)
    Wire.usage(to, box, n) <~ after(_, box, _, n) & (n <= 100) & numbered(home(box), to)
    Wire.bounce(gate, mail) <~ after(gate, _, mail, n) & (n > 100)


class Standby(Wire):
    used = table(box=Key(str), kb=int, durable=True)

    used(box, n) <+- Wire.usage(_, box, n)


cluster = Cluster(gateway=Gateway * 2, shard=Shard * 2, standby=Standby * 2)
ORDERS = {"shard": "queue", "standby": "queue"}


def play(run):
    for i in range(2):
        run.insert(f"gateway-{i}", "send", ("a", f"x{i}", 30), ("a", f"y{i}", 30))
        run.insert(f"gateway-{i}", "send", ("b", f"z{i}", 20))
    run.quiet()
    for role in ("shard", "standby"):
        assert run.rows(f"{role}-1", "used") == [("a", 90)]
        assert run.rows(f"{role}-0", "used") == [("b", 40)]
    assert len(run.rows("shard-1", "stored")) == 3
