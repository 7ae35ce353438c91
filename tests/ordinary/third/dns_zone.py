"""A primary name server takes edits of a zone, and pushes each to secondaries that answer queries.

Expected (model-labelled): a queue at the primary, and FIFO channels to a queue at each secondary.
No log, because the primary orders all edits.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, here, input, output, roster
from bloomish import assume, table, variables

asker, host, ip, node = variables("asker host ip node")


class Wire(Program):
    edit = channel(to=Address, host=str, ip=str)
    erase = channel(to=Address, host=str)
    push = channel(to=Address, host=str, ip=str)
    purge = channel(to=Address, host=str)
    query = channel(to=Address, asker=Address, host=str)
    reply = channel(to=Address, host=str, ip=str)


class Primary(Wire):
    secondaries = roster("secondary")
    zone = table(host=Key(str), ip=str, durable=True)

    zone(host, ip) <+- Wire.edit(_, host, ip)
    zone(host) <- Wire.erase(_, host)
    Wire.push(node, host, ip) <~ Wire.edit(_, host, ip) & secondaries(node)
    Wire.purge(node, host) <~ Wire.erase(_, host) & zone(host, _) & secondaries(node)


class Secondary(Wire):
    records = table(host=Key(str), ip=str, durable=True)
    assume("varies", records)

    records(host, ip) <+- Wire.push(_, host, ip)
    records(host) <- Wire.purge(_, host)
    Wire.reply(asker, host, ip) <~ Wire.query(_, asker, host) & records(host, ip)


class Admin(Wire):
    primaries = roster("primary")
    point = input(host=str, ip=str)
    remove = input(host=str)
    dig = input(server=Address, host=str)
    found = output(host=str, ip=str)

    Wire.edit(node, host, ip) <~ point(host, ip) & primaries(node)
    Wire.erase(node, host) <~ remove(host) & primaries(node)
    Wire.query(node, here, host) <~ dig(node, host)
    found(host, ip) <= Wire.reply(_, host, ip)


cluster = Cluster(primary=Primary, secondary=Secondary * 2, admin=Admin * 2)
ORDERS = {"primary": "queue", "secondary": "queue"}


def play(run):
    for step in range(3):
        run.insert("admin-0", "point", ("www", f"a{step}"), ("mail", f"m{step}"))
        run.insert("admin-1", "point", ("www", f"b{step}"))
        run.go(0.02)
    run.insert("admin-0", "remove", ("mail",))
    run.quiet()
    zone = run.rows("primary-0", "zone")
    assert zone in ([("www", "a2")], [("www", "b2")])
    assert run.rows("secondary-0", "records") == run.rows("secondary-1", "records") == zone
    run.insert("admin-0", "dig", ("secondary-1", "www"))
    run.quiet()
    assert set(run.outputs("admin-0", "found")) <= set(zone)
