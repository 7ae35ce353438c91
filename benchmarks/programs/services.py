"""The services that `python -m benchmarks services` runs."""

from typing import Any

from bloomish import (
    Cluster,
    Key,
    Service,
    SetUnion,
    _,
    counter,
    each,
    invariant,
    notin,
    now,
    operation,
    query,
    remember,
    table,
    variables,
)

at, author, n, name, other, post, text, times, user = variables(
    "at author n name other post text times user"
)


def feed(ordered: bool) -> Any:
    """Return a feed on three replicas.  With `ordered`, no operation is free."""

    class Feed(Service, offline=not ordered):
        users = table(name=str)
        posts = table(post=Key(str), author=str, at=float, text=str)
        no_author = invariant(post=str)
        sign_up = operation(name=str, ordered=ordered)
        publish = operation(user=str, text=str, ordered=ordered)

        no_author(post) <= posts(post, user, _, _) & notin(users(user))
        sign_up.refuse("taken") <= sign_up(name) & users(name)
        users(name) <+ sign_up(name)
        posts(post, user, now(), text) <+ publish(user, text) & publish.id(post)

    return Cluster(feed=Feed * 3)


class Archive(Service, offline=True):
    """A feed that one call can fill with many posts."""

    users = table(name=str)
    follows = table(user=str, other=str)
    posts = table(post=Key(str), at=Key(int), author=str, text=str)
    deleted = table(post=str)
    no_author = invariant(post=str)
    sign_up = operation(name=str, other=str)
    publish = operation(user=str, times=SetUnion(int))
    publish_in_order = operation(user=str, times=SetUnion(int), ordered=True)
    timeline = query(user=str).returns(at=int, post=str, text=str).first(20, by="-at")

    no_author(post) <= posts(post, _, user, _) & notin(users(user))
    users(name) <+ sign_up(name, _)
    follows(name, other) <+ sign_up(name, other)
    posts(post, at, user, "hello") <+ publish(user, times) & publish.id(post) & each(at, times)
    posts(post, at, user, "hello") <+ (
        publish_in_order(user, times) & publish_in_order.id(post) & each(at, times)
    )
    timeline.answer(at, post, text) <= (
        timeline(user) & follows(user, author) & posts(post, at, author, text)
        & notin(deleted(post))
    )


class Hits(Service, offline=True):
    """Its tables stay the same size, and it soon forgets its ids."""

    remember(hours=2 / 3600)
    hits = counter(page=int)
    hit = operation(page=int)

    hits.add(n, 1) <+ hit(n)


planned, all_ordered = feed(False), feed(True)
archive, hits = Cluster(archive=Archive * 3), Cluster(hits=Hits * 3)
