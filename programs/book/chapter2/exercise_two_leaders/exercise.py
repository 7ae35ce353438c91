"""Four nodes elect a leader.  Each of them votes once."""

from bloomish import (
    Address, Cluster, Key, Program, SetUnion, _, channel, here, input, min_, notin, roster,
    scratch, size, table, variables,
)

candidate, node, voter, voters = variables("candidate node voter voters")


class Node(Program):
    nodes = roster("node")
    run = input(number=int)                 # this node wants to lead
    ask = channel(to=Address, candidate=Address)
    vote = channel(to=Address, voter=Address)
    first = scratch(candidate=Address)
    voted = table(one=Key(int), candidate=Address, durable=True)
    votes = table(one=Key(int), voters=SetUnion(Address))
    leads = table(leader=Address)

    ask(node, here) <~ run(_) & nodes(node)
    first(min_(candidate)) <= ask(_, candidate)
    voted(1, candidate) <+ first(candidate) & notin(voted(1, _))
    vote(candidate, here) <~ voted(1, candidate)
    votes(1, {voter}) <= vote(_, voter)
    leads(here) <= votes(1, voters) & (size(voters) >= size(nodes) / 2)


cluster = Cluster(node=Node * 4).as_written()
