"""The service that the site shows, from the line after `fmt: off` on."""

# ruff: noqa: B015
# fmt: off
from bloomish import Cluster, Key, Service, _, operation, query, table, variables

seat, text, user = variables("seat text user")


class Cinema(Service):
    sold = table(seat=Key(str), user=str)
    reviews = table(text=str)

    buy = operation(seat=str, user=str)
    review = operation(text=str, offline=True)
    owner = query(seat=str, offline=True).returns(user=str)

    buy.refuse("taken") <= buy(seat, _) & sold(seat, _)
    sold(seat, user) <+ buy(seat, user)
    reviews(text) <+ review(text)
    owner.answer(user) <= owner(seat) & sold(seat, user)


cluster = Cluster(replica=Cinema * 3)
