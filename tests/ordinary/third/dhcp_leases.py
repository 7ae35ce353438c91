"""Three DHCP servers lease the lowest free address to each device, and a timer ends old leases.

Expected (model-labelled): one log at the servers, with an agreed time for the expiry.
"""
from bloomish import Address, Cluster, Key, Program, _, channel, const, here, input, min_
from bloomish import assume, notin, now, output, periodic, roster, scratch, table, variables

ip, mac, node, until = variables("ip mac node until")


class Wire(Program):
    discover = channel(to=Address, switch=Address, mac=str)
    offer = channel(to=Address, mac=str, ip=int)


class Server(Wire):
    pool = const(ip=int)
    sweep = periodic(2.0)
    leases = table(ip=Key(int), mac=str, until=float, durable=True)
    lowest = scratch(ip=int)
    given = scratch(switch=Address, mac=str, ip=int)
    assume("copies", leases)

    pool <= [(10,), (11,)]
    lowest(min_(ip)) <= pool(ip) & notin(leases(ip, _, _))
    given(node, mac, ip) <= Wire.discover(_, node, mac) & leases(ip, mac, _)
    given(node, mac, ip) <= Wire.discover(_, node, mac) & notin(leases(_, mac, _)) & lowest(ip)
    leases(ip, mac, now() + 600) <+- given(_, mac, ip)
    Wire.offer(node, mac, ip) <~ given(node, mac, ip)
    leases(ip) <- sweep(_) & leases(ip, _, until) & (until < now())


class Switch(Wire):
    servers = roster("server")
    plug = input(mac=str)
    bound = output(mac=str, ip=int)

    Wire.discover(node, here, mac) <~ plug(mac) & servers(node)
    bound(mac, ip) <= Wire.offer(_, mac, ip)


cluster = Cluster(server=Server * 3, switch=Switch * 2)
ORDERS = {"server": "log"}


def play(run):
    run.insert("switch-0", "plug", ("aa",), ("bb",))
    run.insert("switch-1", "plug", ("cc",))
    run.quiet()
    leases = [sorted(run.rows(f"server-{i}", "leases")) for i in range(3)]
    assert leases[0] == leases[1] == leases[2]
    assert [row[0] for row in leases[0]] == [10, 11]
    told = {tuple(row) for i in range(2) for row in run.outputs(f"switch-{i}", "bound")}
    assert told <= {(row[1], row[0]) for row in leases[0]}
    run.jump(700)
    run.quiet()
    assert all(run.rows(f"server-{i}", "leases") == [] for i in range(3))
