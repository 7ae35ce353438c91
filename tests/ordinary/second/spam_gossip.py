"""Mail relays gossip about spam. A domain is blocked once three different users reported it.

Each relay sends what it knows to its neighbour on a ring, twice a second.

Expected (model-labelled): nothing; sets and maxima only merge, and the timer repeats lost rows.
"""

from bloomish import Address, Cluster, Key, Max, Program, SetUnion, _, channel, converged
from bloomish import function, here, index, input, output, periodic, roster, scratch, size, table
from bloomish import variables

domain, i, score, sender, to, user, users = variables("domain i score sender to user users")


@function
def domain_of(sender: str) -> str:
    return sender.rpartition("@")[2].lower()


class Relay(Program):
    relays = roster("relay")
    report = input(user=str, sender=str, score=int)
    rumour = channel(to=Address, domain=str, users=SetUnion(str), score=Max(int))
    beat = periodic(0.5)
    reports = table(domain=Key(str), users=SetUnion(str), score=Max(int))
    own = table(user=str, sender=str)
    ring = scratch(place=Key(int), node=Address)
    neighbour = scratch(node=Address)
    blocked = output(domain=str)

    ring(index(to), to) <= relays(to)
    neighbour(to) <= ring(i, here) & ring((i + 1) % 4, to)
    own(user, sender) <= report(user, sender, _)
    reports(domain_of(sender), {user}, score) <= report(user, sender, score)
    rumour(to, domain, users, score) <~ beat(_) & reports(domain, users, score) & neighbour(to)
    reports(domain, users, score) <= rumour(_, domain, users, score)
    blocked(domain) <= reports(domain, users, _) & (size(users) >= 3)
    converged(reports)


cluster = Cluster(relay=Relay * 4)
ORDERS = {}


def play(run):
    want = {}
    for r in range(20):
        name, by, points = f"d{r * r % 7}.example", f"user{r % 5}", r * 13 % 17
        run.insert(f"relay-{r % 4}", "report", (by, f"x{r}@{name.upper()}", points))
        seen, worst = want.get(name, (frozenset(), 0))
        want[name] = (seen | {by}, max(worst, points))
    run.quiet()
    for node in run.nodes:
        assert {d: (u, s) for d, u, s in run.rows(node, "reports")} == want
        assert set(run.outputs(node, "blocked")) == {(d,) for d in want if len(want[d][0]) >= 3}
        assert len(run.rows(node, "own")) == 5
