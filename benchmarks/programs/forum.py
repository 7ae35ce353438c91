"""A service whose calls read one large table in several ways."""

from bloomish import (
    Cluster,
    Key,
    Service,
    _,
    count,
    each,
    formatted,
    operation,
    query,
    table,
    variables,
)

at, author, end, n, numbers, start, title = variables("at author end n numbers start title")
AUTHORS = 20_000
SCATTER, PRIME = 7_919, 10_000_019
"""With these, the times of the posts are not in the order of their keys."""


# fmt: off
class Forum(Service):
    posts = table(id=Key(int), author=int, at=int, title=str)

    fill = operation(numbers=list[int], ordered=True)
    posts(n, n % AUTHORS, n * SCATTER % PRIME, formatted("Post number {}", n)) <+ (
        fill(numbers) & each(n, numbers)
    )
    leave = operation(author=int, ordered=True)
    posts(n) <- leave(author) & posts(n, author, _, _)

    latest = query(author=int).returns(at=int, title=str).first(10, by="-at")
    latest.answer(at, title) <= latest(author) & posts(_, author, at, title)
    between = query(start=int, end=int).returns(id=int)
    between.answer(n) <= between(start, end) & posts(n, _, at, _) & (start <= at) & (at < end)
    titled = query(title=str).returns(id=int)
    titled.answer(n) <= titled(title) & posts(n, _, _, title)
    written = query(author=int).returns(posts=int)
    written.answer(count()) <= written(author) & posts(_, author, _, _)
# fmt: on


cluster = Cluster(replica=Forum * 1)
