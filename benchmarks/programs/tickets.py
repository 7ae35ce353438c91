"""A front draws numbers from a server.  The plan puts a queue before the server's counter."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    channel,
    here,
    input,
    output,
    roster,
    table,
    variables,
)

node, sender, request, n = variables("node sender request n")


class Wire(Program):
    wanted = channel(to=Address, sender=Address, request=str)
    reply = channel(to=Address, request=str, number=int)


class Front(Wire):
    servers = roster("server")
    draw = input(request=str)
    answer = output(request=str, number=int)

    Wire.wanted(node, here, request) <~ draw(request) & servers(node)
    answer(request, n) <= Wire.reply(_, request, n)


class Server(Wire):
    drawn = table(id=Key(int), number=int, durable=True)
    drawn <= [(0, 0)]

    drawn(0, n + 1) <+- Wire.wanted(_, _, _) & drawn(0, n)
    Wire.reply(sender, request, n + 1) <~ Wire.wanted(_, sender, request) & drawn(0, n)


cluster = Cluster(front=Front, server=Server)
