"""A service whose queries read rows by key, by another column, by a list, and all of them."""

from bloomish import Cluster, Key, Service, counter, each, now, operation, query, table, variables

k, ks, n, owner = variables("k ks n owner")


class Board(Service, offline=True):
    cards = table(k=Key(int), owner=str)
    votes = counter(k=int)
    give = operation(k=int, owner=str, late=True)
    move = operation(k=int, owner=str, ordered=True)
    drop = operation(k=int, late=True)
    vote = operation(k=int)
    card = query(k=int).returns(owner=str)
    cards_of = query(owner=str).returns(k=int)
    votes_of = query(ks=list[int]).returns(k=int, n=int)
    all_cards = query().returns(k=int, owner=str)
    seconds = query().returns(n=float)

    cards(k, owner) <+- give(k, owner)
    cards(k, owner) <+- move(k, owner)
    cards(k, owner) <- drop(k) & cards(k, owner)
    votes.add(k, 1) <+ vote(k)
    card.answer(owner) <= card(k) & cards(k, owner)
    cards_of.answer(k) <= cards_of(owner) & cards(k, owner)
    votes_of.answer(k, n) <= votes_of(ks) & each(k, ks) & votes(k, n)
    all_cards.answer(k, owner) <= all_cards() & cards(k, owner)
    seconds.answer(now()) <= seconds()


cluster = Cluster(board=Board * 1)
