"""Seven gateways, which write to three replicas of a map."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    here,
    input,
    output,
    roster,
    table,
    variables,
)

key, node, request, value = variables("key node request value")


class Wire(Program):
    apply = channel(to=Address, node=Address, request=str, key=str, value=str)
    applied = channel(to=Address, request=str)


class Gateway(Wire):
    replicas = roster("replica")
    put = input(request=str, key=str, value=str)
    done = output(request=str)

    Wire.apply(node, here, request, key, value) <~ put(request, key, value) & replicas(node)
    done(request) <= Wire.applied(_, request)


class Replica(Wire):
    words = table(key=Key(str), value=str)
    word = output(key=str, value=str)
    assume("copies", words)

    words(key, value) <+- Wire.apply(_, _, _, key, value)
    Wire.applied(node, request) <~ Wire.apply(_, node, request, _, _)
    word <= words


cluster = Cluster(gateway=Gateway * 7, replica=Replica * 3)
