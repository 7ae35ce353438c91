"""A booking takes a billboard at its shard and spends the budget of a campaign, or does neither.

Expected (model-labelled): atomic commit between the board shards and the budget node; a top-up
must be ordered with the spending there. A display that the shard tells of its bookings only
collects them, and needs nothing. No log.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, index, input, notin, roster
from bloomish import scratch, table, variables

to, board, campaign, cost, n = variables("to board campaign cost n")


class Wire(Program):
    take = channel(to=Address, board=int, campaign=str)
    spend = channel(to=Address, campaign=str, cost=int)
    fund = channel(to=Address, campaign=str, cost=int)
    paste = channel(to=Address, board=int, campaign=str)


class Desk(Wire):
    shards = roster("boards")
    budgets = roster("budget")
    numbered = scratch(n=Key(int), node=Address)
    book = input(board=int, campaign=str, cost=int)
    top_up = input(campaign=str, amount=int)
    assume("together", Wire.take, Wire.spend)

    numbered(index(to), to) <= shards(to)
    Wire.take(to, board, campaign) <~ book(board, campaign, _) & numbered(board % 2, to)
    Wire.spend(to, campaign, cost) <~ book(_, campaign, cost) & budgets(to)
    Wire.fund(to, campaign, cost) <~ top_up(campaign, cost) & budgets(to)


class Boards(Wire):
    displays = roster("display")
    taken = table(board=Key(int), campaign=str, durable=True)

    taken(board, campaign) <+ Wire.take(_, board, campaign) & notin(taken(board, _))
    Wire.paste(to, board, campaign) <~ (
        Wire.take(_, board, campaign) & notin(taken(board, _)) & displays(to)
    )
    assume("decides", taken)


class Budget(Wire):
    left = table(campaign=Key(str), amount=int, durable=True)

    left <= [("cola", 100), ("tea", 100)]
    left(campaign, n - cost) <+- Wire.spend(_, campaign, cost) & left(campaign, n) & (n >= cost)
    left(campaign, n + cost) <+- Wire.fund(_, campaign, cost) & left(campaign, n)
    assume("decides", left)


class Display(Wire):
    posters = table(board=int, campaign=str, durable=True)

    posters(board, campaign) <= Wire.paste(_, board, campaign)


cluster = Cluster(desk=Desk * 2, boards=Boards * 2, budget=Budget, display=Display)
ORDERS = {"boards": "commit", "budget": "commit"}


def play(run):
    run.insert("desk-0", "book", (1, "cola", 60), (2, "cola", 60), (3, "cola", 60))
    run.insert("desk-1", "book", (1, "tea", 60), (4, "tea", 60))
    run.insert("desk-1", "top_up", ("cola", 30))
    run.quiet()
    taken = sorted(run.rows("boards-0", "taken") + run.rows("boards-1", "taken"))
    left = dict(run.rows("budget-0", "left"))
    for name, total in (("cola", 130), ("tea", 100)):
        count = sum(c == name for _b, c in taken)
        assert count and 0 <= left[name] == total - 60 * count, (taken, left)
    assert sorted(run.rows("display-0", "posters")) == taken
