"""Saved games. Each player has a primary vault, and the next vault on the ring is the backup.

A save names the revision that it builds on, or -1 to overwrite. The primary stamps the time.

Expected (model-labelled): a queue at each vault, and FIFO from primary to backup; no log.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, either, function, here
from bloomish import index, input, notin, now, roster, scratch, table, variables

at, base, data, player, req, rev, to, who = variables("at base data player req rev to who")


@function
def place(player: str, step: int) -> int:
    return (sum(player.encode()) + step) % 3


class Wire(Program):
    save = channel(to=Address, who=Address, req=int, player=str, base=int, data=str)
    mirror = channel(to=Address, player=str, rev=int, data=str, at=float)
    saved = channel(to=Address, req=int, rev=int)
    vaults = roster("vault")
    ring = scratch(place=Key(int), node=Address)

    ring(index(to), to) <= vaults(to)


class Vault(Wire):
    saves = table(player=Key(str), rev=int, data=str, at=float)
    taken = scratch(who=Address, req=int, player=str, rev=int, data=str)

    taken(who, req, player, 1, data) <= (
        Wire.save(_, who, req, player, _, data) & notin(saves(player, _, _, _))
    )
    taken(who, req, player, rev + 1, data) <= (
        Wire.save(_, who, req, player, base, data)
        & saves(player, rev, _, _)
        & either(base == rev, base == -1)
    )
    saves(player, rev, data, now()) <+- taken(_, _, player, rev, data)
    Wire.mirror(to, player, rev, data, now()) <~ (
        taken(_, _, player, rev, data) & Wire.ring(place(player, 1), to)
    )
    saves(player, rev, data, at) <+- Wire.mirror(_, player, rev, data, at)
    Wire.saved(who, req, rev) <~ taken(who, req, _, rev, _)
    Wire.saved(who, req, 0) <~ Wire.save(_, who, req, _, _, _) & notin(taken(who, req, _, _, _))
    assume("varies", saves)


class Console(Wire):
    upload = input(req=int, player=str, base=int, data=str)
    receipts = table(req=Key(int), rev=int)

    Wire.save(to, here, req, player, base, data) <~ (
        upload(req, player, base, data) & Wire.ring(place(player, 0), to)
    )
    receipts(req, rev) <= Wire.saved(_, req, rev)


cluster = Cluster(vault=Vault * 3, console=Console * 2)
ORDERS = {"vault": "queue"}


def play(run):
    asked = {r: (f"p{r % 3}", -1 if r % 4 else 1, f"level {r}") for r in range(24)}
    for r, row in asked.items():
        run.insert(f"console-{r % 2}", "upload", (r, *row))
    run.quiet()
    got = dict(run.rows("console-0", "receipts") + run.rows("console-1", "receipts"))
    assert got.keys() == asked.keys()
    for name in ("p0", "p1", "p2"):
        won = sorted((got[r], row[2]) for r, row in asked.items() if row[0] == name and got[r])
        assert [k for k, _data in won] == list(range(1, len(won) + 1)) and len(won) >= 6
        held = [row for v in range(3) for row in run.rows(f"vault-{v}", "saves") if row[0] == name]
        assert len(held) == 2 and held[0] == held[1] and held[0][1:3] == won[-1]
