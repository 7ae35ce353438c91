"""The primary is dead.  A monitor asks its backups how far they are, and makes one the primary."""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, count, here, input, max_, min_, output,
    roster, scratch, size, table, variables,
)

last, n, node = variables("last n node")


class Messages(Program):
    length = channel(to=Address, node=Address, n=int)


class Backup(Messages):
    monitors = roster("monitor")
    receive = input(n=int)                  # an entry of the primary's log arrives
    log = table(n=int)
    end = scratch(n=int)

    log <= [(0,)]
    log <= receive
    end(max_(n)) <= log(n)
    Messages.length(node, here, n) <~ end(n) & monitors(node)


class Monitor(Messages):
    backups = roster("backup")
    lengths = table(node=Key(Address), n=Max(int))
    answers = scratch(count=int)
    primary = output(node=Address)

    lengths(node, n) <= Messages.length(_, node, n)
    answers(count()) <= lengths(_, _)
    primary(min_(node)) <= lengths(node, _) & answers(n) & (n == size(backups))


cluster = Cluster(backup=Backup * 3, monitor=Monitor).as_written()
