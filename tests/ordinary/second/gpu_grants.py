"""A research grant takes GPU hours at each site on a list, or at none.

A site refuses if it has too few hours left, and confirms otherwise. An auditor lists all attempts.

Expected (model-labelled): two-phase commit over the sites; the audit row stays outside; no log.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, each, function, here
from bloomish import input, roster, scratch, table, variables

grant, hours, left, site, sites, to, who = variables("grant hours left site sites to who")


@function
def address_of(site: str) -> Address:
    return f"site-{'abc'.index(site)}"


class Wire(Program):
    take = channel(to=Address, who=Address, grant=int, hours=int)
    confirmed = channel(to=Address, grant=int, site=Address)
    note = channel(to=Address, grant=int, who=Address)


class Site(Wire):
    budget = table(one=Key(int), left=int)
    granted = table(grant=Key(int), hours=int)
    fits = scratch(who=Address, grant=int, hours=int, left=int)

    budget <= [(1, 20)]
    fits(who, grant, hours, left - hours) <= (
        Wire.take(_, who, grant, hours) & budget(1, left) & (left >= hours)
    )
    budget(1, left) <+- fits(_, _, _, left)
    granted(grant, hours) <+ fits(_, grant, hours, _)
    Wire.confirmed(who, grant, here) <~ fits(who, grant, _, _)
    assume("decides", budget)


class Office(Wire):
    auditors = roster("auditor")
    award = input(grant=int, sites=str, hours=int)
    confirmations = table(grant=int, site=Address)

    Wire.take(address_of(site), here, grant, hours) <~ (
        award(grant, sites, hours) & each(site, sites.split(","))
    )
    Wire.note(to, grant, here) <~ award(grant, _, _) & auditors(to)
    confirmations(grant, site) <= Wire.confirmed(_, grant, site)
    assume("together", Wire.take)


class Auditor(Wire):
    attempts = table(grant=int, who=Address)

    attempts(grant, who) <= Wire.note(_, grant, who)


cluster = Cluster(site=Site * 3, office=Office * 2, auditor=Auditor)
ORDERS = {"site": "commit"}


def play(run):
    asked = {g: (["a,b", "b,c", "a,b,c", "c"][g % 4], 2 + g % 5) for g in range(16)}
    for g, row in asked.items():
        run.insert(f"office-{g // 3 % 2}", "award", (g, *row))
    run.quiet()
    held = {s: dict(run.rows(f"site-{k}", "granted")) for k, s in enumerate("abc")}
    for g, (names, _hours) in asked.items():
        assert [s for s in "abc" if g in held[s]] in ([], names.split(","))
    for k, s in enumerate("abc"):
        assert 0 < sum(held[s].values()) <= 20
        assert run.rows(f"site-{k}", "budget") == [(1, 20 - sum(held[s].values()))]
    told = run.rows("office-0", "confirmations") + run.rows("office-1", "confirmations")
    assert set(told) == {(g, f"site-{k}") for k, s in enumerate("abc") for g in held[s]}
    assert sorted(g for g, _who in run.rows("auditor-0", "attempts")) == list(asked)
