"""Values by key, in the two ways to write that: as a service, and as a program to coordinate."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    Service,
    _,
    channel,
    here,
    input,
    operation,
    output,
    query,
    roster,
    table,
    variables,
)

key, node, request, value = variables("key node request value")


class Served(Service):
    words = table(key=Key(str), value=str)
    put = operation(key=str, value=str, ordered=True)
    get = query(key=str).returns(value=str)

    words(key, value) <+- put(key, value)
    get.answer(value) <= get(key) & words(key, value)


class Copied(Program):
    """Each replica applies each put.  `--coordinate` gives them one order."""

    replicas = roster("replica")
    put = input(request=str, key=str, value=str)
    done = output(request=str)
    word = output(key=str, value=str)
    apply = channel(to=Address, node=Address, request=str, key=str, value=str)
    words = table(key=Key(str), value=str)

    apply(node, here, request, key, value) <~ put(request, key, value) & replicas(node)
    words(key, value) <+- apply(_, _, _, key, value)
    done(request) <= apply(_, here, request, _, _)
    word(key, value) <= words(key, value)


service, program = Cluster(replica=Served * 3), Cluster(replica=Copied * 3)
