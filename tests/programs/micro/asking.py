"""Questions about all rows of a stream, with programs that fill it: which ones can a seal answer?

In the micro-programs M3, M5, M7, M16, M21, M25 and M26, nobody sends on the channels in question.
Here somebody does.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, choose, const, count
from bloomish import here, input, max_, min_, notin, output, periodic, roster, scratch, sum_, table
from bloomish import variables

k, n, q, to, who, x, y = variables("k n q to who x y")


class Items(Program):
    """The messages between producers and consumers of items."""

    item = channel(to=Address, id=int)


class Giver(Items):
    """Sends what its client inserts."""

    takers = roster("taker")
    give = input(id=int)

    Items.item(to, x) <~ give(x) & takers(to)


class Wedding(Program):
    """M3: the messages of a ceremony."""

    i_do = channel(to=Address, ceremony=int, who=str)


class Guest(Wedding):
    """Sends what its client says."""

    registrars = roster("registrar")
    vow = input(ceremony=int, who=str)

    Wedding.i_do(to, k, who) <~ vow(k, who) & registrars(to)


class Registrar(Wedding):
    """Remembers who was left."""

    couple = const(ceremony=int, who=str, other=str)
    said = table(ceremony=int, who=str)
    jilted = table(ceremony=int, who=str)

    couple <= [(1, "x", "y"), (1, "y", "x")]
    said(k, who) <= Wedding.i_do(_, k, who)
    jilted(k, who) <= said(k, who) & couple(k, who, y) & notin(said(k, y))


class Vows(Wedding):
    """Sends what is known from the start, so it has ended when it begins."""

    registrars = roster("registrar")
    vow = const(ceremony=int, who=str)

    vow <= [(1, "x")]
    Wedding.i_do(to, k, who) <~ vow(k, who) & registrars(to)


class Counter(Items):
    """M5: sends its count."""

    report = channel(to=Address, n=int)
    peers = roster("taker")
    seen = table(id=int)
    total = scratch(n=int)
    reports = table(n=int)

    seen(x) <= Items.item(_, x)
    total(count(x)) <= seen(x)
    report(to, n) <~ total(n) & peers(to)
    reports(n) <= report(_, n)


class Single(Items):
    """M7: remembers that there was exactly one."""

    seen = table(id=int)
    total = scratch(n=int)
    single = table(text=str)

    seen(x) <= Items.item(_, x)
    total(count(x)) <= seen(x)
    single("one") <= total(n) & (n == 1)


class Absent(Items):
    """M16: a client asks for an absence."""

    ask = input(question=int, id=int)
    items = table(id=int)
    absent = output(question=int, id=int)

    items(x) <= Items.item(_, x)
    absent(q, x) <= ask(q, x) & notin(items(x))


class Cached(Items):
    """M21: a count at one moment, which every replica keeps."""

    ask = input(question=int)
    items = table(id=int)
    total = scratch(n=int)
    cached = table(question=Key(int), n=int)

    items(x) <= Items.item(_, x)
    total(count(x)) <= items(x)
    cached(q, n) <= ask(q) & total(n)


class Passing(Items):
    """Counts the rows of one tick, which no table holds."""

    total = output(n=int)

    total(count(x)) <= Items.item(_, x)


class Chosen(Items):
    """Hands out one of all rows."""

    items = table(id=int)
    winner = output(id=int, final=True)

    items(x) <= Items.item(_, x)
    winner(choose(x)) <= items(x)


class Live(Program):
    """M26: additions and removals."""

    add = channel(to=Address, id=int)
    remove = channel(to=Address, id=int)


class Editor(Live):
    """Adds and removes as its client says."""

    takers = roster("taker")
    added = input(id=int)
    removed = input(id=int)

    Live.add(to, x) <~ added(x) & takers(to)
    Live.remove(to, x) <~ removed(x) & takers(to)


class Viewer(Live):
    """Sends its view of the live items."""

    report = channel(to=Address, id=int)
    peers = roster("taker")
    added = table(id=int)
    removed = table(id=int)
    live = scratch(id=int)
    reports = table(id=int)

    added(x) <= Live.add(_, x)
    removed(x) <= Live.remove(_, x)
    live(x) <= added(x) & notin(removed(x))
    report(to, x) <~ live(x) & peers(to)
    reports(x) <= report(_, x)


class Local(Program):
    """Asks about all rows of its own client."""

    item = input(batch=int, id=int)
    items = table(batch=int, id=int)
    total = output(batch=int, n=int, final=True)

    items(k, x) <= item(k, x)
    total(k, count(x)) <= items(k, x)


class Tallies(Program):
    """Two stages of counting."""

    tally = channel(to=Address, sender=Address, job=int, n=int)


class Combiner(Tallies):
    """Counts before it sends, so its own question comes first."""

    takers = roster("taker")
    give = input(job=int, id=int)
    given = table(job=int, id=int)
    mine = scratch(job=Key(int), n=int)

    given(k, x) <= give(k, x)
    mine(k, count(x)) <= given(k, x)
    Tallies.tally(to, here, k, n) <~ mine(k, n) & takers(to)


class Adder(Tallies):
    """Adds up the counts."""

    tallies = table(sender=Address, job=int, n=int)
    total = output(job=int, n=int, final=True)

    tallies(who, k, n) <= Tallies.tally(_, who, k, n)
    total(k, sum_(n)) <= tallies(_, k, n)


class Relay(Items):
    """Forwards items: its own stream ends when the incoming one has ended."""

    passed = channel(to=Address, id=int)


class Middle(Relay):
    """Keeps and forwards items."""

    ends = roster("end")
    items = table(id=int)

    items(x) <= Items.item(_, x)
    Relay.passed(to, x) <~ items(x) & ends(to)


class Last(Relay):
    """Counts the forwarded items."""

    seen = table(id=int)
    total = output(n=int, final=True)

    seen(x) <= Relay.passed(_, x)
    total(count(x)) <= seen(x)


class Finishing(Items):
    """Has its own message for the end."""

    takers = roster("taker")
    give = input(id=int)
    finished = input(reason=str)

    assume("ends", finished)
    Items.item(to, x) <~ give(x) & takers(to)


class Pairs(Program):
    """The declared properties of the rows of a channel."""

    pair = channel(to=Address, key=int, value=int)
    assume("fd", pair, key="key", value="value")


class PairGiver(Pairs):
    """Sends what its client inserts."""

    takers = roster("taker")
    give = input(key=int, value=int)

    Pairs.pair(to, k, x) <~ give(k, x) & takers(to)


class PairTaker(Pairs):
    """Keeps one value per key, as the assumption says, and adds them up."""

    pairs = table(key=Key(int), value=int)
    total = output(n=int, final=True)

    pairs(k, x) <= Pairs.pair(_, k, x)
    total(sum_(x)) <= pairs(_, x)


class Delayed(Items):
    """Sends one tick later."""

    takers = roster("taker")
    give = input(id=int)
    given = table(id=int)

    given(x) <+ give(x)
    Items.item(to, x) <~ given(x) & takers(to)


class Beating(Items):
    """Sends when a timer fires."""

    takers = roster("taker")
    beat = periodic(1)
    give = input(id=int)
    given = table(id=int)

    given(x) <= give(x)
    Items.item(to, x) <~ beat(_) & given(x) & takers(to)


class Round(Items):
    """Forwards what it receives, so no node can know which row is the last."""

    peers = roster("taker")
    give = input(id=int)
    seen = table(id=int)
    total = output(n=int, final=True)

    seen(x) <= Items.item(_, x)
    Items.item(to, x) <~ give(x) & peers(to)
    Items.item(to, x + 1) <~ seen(x) & peers(to) & (x < 3)
    total(count(x)) <= seen(x)


class Polls(Program):
    """Votes for ballots."""

    vote = channel(to=Address, ballot=int, voter=int)


class Voter(Polls):
    """Votes as its client says."""

    tellers = roster("teller")
    give = input(ballot=int, voter=int)

    Polls.vote(to, k, x) <~ give(k, x) & tellers(to)


class Teller(Polls):
    """Asks about all votes of a ballot, and then about all ballots."""

    votes = table(ballot=int, voter=int)
    turnout = scratch(n=int)
    tally = table(ballot=int, n=int)
    enough = table(ballot=int)

    votes(k, x) <= Polls.vote(_, k, x)
    turnout(count(x)) <= votes(_, x)
    tally(k, count(x)) <= votes(k, x)
    enough(k) <= tally(k, n) & turnout(q) & (n > q / 2)


class Results(Polls):
    """The results of ballots."""

    announcers = roster("announcer")
    result = channel(to=Address, ballot=int, n=int)


class Returning(Results):
    """Reports each ballot when all of its votes are there."""

    votes = table(ballot=int, voter=int)

    votes(k, x) <= Polls.vote(_, k, x)
    Results.result(to, k, count(x)) <~ votes(k, x) & Results.announcers(to)


class Announcer(Results):
    """Compares all ballots, and asks for some of them."""

    plan = input(ballot=int)
    planned = table(ballot=int, durable=True)
    results = table(ballot=int, n=int)
    largest = output(n=int, final=True)
    without_votes = output(ballot=int, final=True)

    planned(k) <= plan(k)
    results(k, n) <= Results.result(_, k, n)
    largest(max_(n)) <= results(_, n)
    without_votes(k) <= planned(k) & notin(results(k, _))


class Void(Polls):
    """Which ballots are void."""

    void = channel(to=Address, ballot=int)


class Validating(Void):
    """Tells the voters which ballots have too few votes."""

    voters = roster("voter")
    votes = table(ballot=int, voter=int)
    turnout = scratch(ballot=int, n=int)

    votes(k, x) <= Polls.vote(_, k, x)
    turnout(k, count(x)) <= votes(k, x)
    Void.void(to, k) <~ turnout(k, n) & voters(to) & (n < 2)


class Interested(Void):
    """Votes, and asks which of its ballots count."""

    tellers = roster("teller")
    give = input(ballot=int, voter=int)
    given = table(ballot=int, durable=True)
    heard = table(ballot=int)
    valid = output(ballot=int, final=True)

    Polls.vote(to, k, x) <~ give(k, x) & tellers(to)
    given(k) <= give(k, _)
    heard(k) <= Void.void(_, k)
    valid(k) <= given(k) & notin(heard(k))


class Dispenser(Items):
    """Hands out the first item that nobody has, so each answer changes the next one."""

    ask = input(n=int)
    items = table(id=int)
    taken = table(id=int)
    first = scratch(id=int)
    gets = output(n=int, id=int)

    items(x) <= Items.item(_, x)
    first(min_(x)) <= items(x) & notin(taken(x))
    taken(x) <+ ask(_) & first(x)
    gets(n, x) <= ask(n) & first(x)


class Auction(Program):
    """Bids for items, and who has bought them."""

    bid = channel(to=Address, item=int, amount=int)
    sold = channel(to=Address, item=int, amount=int)


class Bidder(Auction):
    """Bids as its client says."""

    houses = roster("house")
    offer = input(item=int, amount=int)
    price = output(item=int, amount=int)

    Auction.bid(to, k, x) <~ offer(k, x) & houses(to)
    price(k, x) <= Auction.sold(_, k, x)


class House(Auction):
    """Accepts bids until an item is closed.

    With a seal, it would accept bids only for items that are never closed.
    """

    bidders = roster("bidder")
    close = input(item=int)
    closed = table(item=int)
    bids = table(item=int, amount=int)
    best = scratch(item=int, amount=int)

    closed(k) <= close(k)
    bids(k, x) <= Auction.bid(_, k, x) & notin(closed(k))
    best(k, max_(x)) <= bids(k, x)
    Auction.sold(to, k, x) <~ closed(k) & best(k, x) & bidders(to)


class Ping(Program):
    """Sends rows in a circle over two channels."""

    ping = channel(to=Address, sender=Address, id=int)
    pong = channel(to=Address, id=int)


class Returner(Ping):
    """Sends back what it receives."""

    Ping.pong(who, x + 1) <~ Ping.ping(_, who, x) & (x < 3)


class Server(Ping):
    """Counts what came back."""

    returners = roster("returner")
    give = input(id=int)
    seen = table(id=int)
    total = output(n=int, final=True)

    seen(x) <= Ping.pong(_, x)
    Ping.ping(to, here, x) <~ give(x) & returners(to)
    Ping.ping(to, here, x) <~ seen(x) & returners(to)
    total(count(x)) <= seen(x)


marriage = Cluster(guest=Guest * 2, registrar=Registrar)
known_vows = Cluster(guest=Vows * 2, registrar=Registrar)
counted = Cluster(giver=Giver * 2, taker=Counter)
single = Cluster(giver=Giver * 2, taker=Single)
absent = Cluster(giver=Giver * 2, taker=Absent)
cached = Cluster(giver=Giver, taker=Cached * 2)
passing = Cluster(giver=Giver * 2, taker=Passing)
chosen = Cluster(giver=Giver * 2, taker=Chosen)
live = Cluster(editor=Editor * 2, taker=Viewer)
local = Cluster(taker=Local * 2)
combined = Cluster(combiner=Combiner * 2, taker=Adder)
relayed = Cluster(giver=Giver * 2, taker=Middle, end=Last)
finishing = Cluster(giver=Finishing * 2, taker=Single)
vouched = Cluster(giver=PairGiver, taker=PairTaker)
ranked = Cluster(voter=Voter * 2, teller=Returning, announcer=Announcer)
informed = Cluster(voter=Interested * 2, teller=Validating)
SEALED = (
    "marriage", "counted", "single", "absent", "cached", "passing", "chosen", "live",
    "local", "combined", "relayed", "finishing", "vouched", "ranked", "informed",
)  # fmt: skip

going_round = Cluster(taker=Round * 2)
ROUNDS = ("going_round",)

delayed = Cluster(giver=Delayed, taker=Single)
beating = Cluster(giver=Beating, taker=Single)
two_channels = Cluster(returner=Returner, server=Server)
polls = Cluster(voter=Voter * 2, teller=Teller)
auction = Cluster(bidder=Bidder * 2, house=House)
dispensed = Cluster(giver=Giver * 2, taker=Dispenser)
REFUSED = ("delayed", "beating", "two_channels", "polls", "auction", "dispensed")
