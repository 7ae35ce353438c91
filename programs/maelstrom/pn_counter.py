"""A counter that goes up and down.

Every node hears of every change, and adds them all up. So all nodes end with the same value.

`bloomish check` flags `read_ok`, and it is right: an answer says nothing about the final value,
because more changes may come, in either direction. (The answers of `g_counter` are at least a lower
bound.) Maelstrom accepts that, and checks only the values at the end. So no node needs to wait.
With a seal, a read would wait until nobody can add anything any more.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.1.3.
"""

from bloomish import (
    Address, Cluster, Program, _, assume, channel, input, output, roster, scratch, sum_, table,
    variables,
)

client, delta, msg_id, node, value = variables("client delta msg_id node value")


class Counter(Program):
    nodes = roster("node")
    add = input(client=str, msg_id=int, delta=int)
    add_ok = output(client=str, msg_id=int)
    read = input(client=str, msg_id=int)
    read_ok = output(client=str, msg_id=int, value=int)

    tell = channel(to=Address, client=str, msg_id=int, delta=int, durable=True)
    changes = table(client=str, msg_id=int, delta=int)
    assume("varies", changes)
    total = scratch(value=int)

    changes <= [("", 0, 0)]         # without any row, there would be no sum
    changes(client, msg_id, delta) <= add(client, msg_id, delta)
    changes(client, msg_id, delta) <= tell(_, client, msg_id, delta)
    tell(node, client, msg_id, delta) <~ add(client, msg_id, delta) & nodes(node)
    total(sum_(delta)) <= changes(_, _, delta)
    add_ok(client, msg_id) <= add(client, msg_id, _)
    read_ok(client, msg_id, value) <= read(client, msg_id) & total(value)


cluster = Cluster(node=Counter * 3)
