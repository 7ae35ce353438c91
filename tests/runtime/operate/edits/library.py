"""A service whose tables need each other, with a free operation and many types of columns."""

from datetime import date
from decimal import Decimal
from enum import Enum
from typing import Any

from bloomish import (
    Cluster,
    Default,
    Key,
    Service,
    SetUnion,
    _,
    change_feed,
    counter,
    invariant,
    notin,
    operation,
    partition,
    reference,
    table,
    variables,
)  # fmt: skip

a, b, n = variables("a b n")


class Shelf(Enum):
    OPEN = "open"
    LOCKED = "locked"


class Library(Service, offline=True):
    authors = table(author=Key(int), name=str, born=Default(int | None, None))
    books = table(book=Key(int), author=int, pages=int)
    prices = table(book=Key(int), price=Decimal, since=date, shelf=Default(Shelf, Shelf.OPEN))
    series = table(series=Key(int), name=str)
    volumes = table(series=int, number=int)
    tags = table(book=Key(int), tags=SetUnion(str))
    notes = table(book=Key(int), note=Any)
    visits = counter(book=int)

    change_feed(authors, books, prices, volumes, tags, visits)

    known_author = reference(books, "author", to=authors)
    known_series = reference(volumes, "series", to=series)
    empty_series = invariant(series=int)

    visit = operation(book=int, late=True)
    rename = operation(author=int, name=str, ordered=True)

    empty_series(a) <= series(a, _) & notin(volumes(a, _))  # fmt: skip
    visits.add(b, 1) <+ visit(b)  # fmt: skip
    authors(a).set(name=n) <+ rename(a, n)  # fmt: skip


class Branches(Service, offline=True):
    partition(by="branch", groups=2)

    branches = table(branch=Key(int), name=str)
    shelves = table(branch=int, shelf=int)
    settings = table(name=Key(str), value=int)
    change_feed(branches, settings)
    known_branch = reference(shelves, "branch", to=branches)

    rename = operation(branch=int, name=str)

    branches(b).set(name=n) <+ rename(b, n)  # fmt: skip


library = Cluster(replica=Library * 3)
branches = Cluster(branch=Branches * 1)
