"""A service with callers, pages and a stale table, whose bound is short enough for a test."""

from bloomish import (
    Cluster, Key, Service, _, caller, count, notin, operation, or_zero, query, scratch, table,
    variables,
)  # fmt: skip

id_, n, text, user = variables("id_ n text user")


class Club(Service, offline=True):
    members = table(user=str).stale(seconds=1)
    notes = table(id=Key(str), user=str, n=int, text=str)
    likes = table(id=str, user=str)
    inside = scratch(yes=bool)

    admit = operation(user=str)
    expel = operation(user=str)
    post = operation(n=int, text=str).returns(id=str)
    like = operation(id=str)
    count_members = operation().returns(n=int)
    feed = query().returns(n=int, text=str, user=str, id=str).first(3, by="-n")
    liked = query().returns(n=int, id=str, likes=int).first(2, by="n")
    mine = query(cursor=str).returns(text=str).first(1, by="text")

    inside(True) <= members(caller())
    members(user) <+ admit(user)
    members(user) <- expel(user)
    for op in (post, like, feed):
        op.refuse("forbidden") <= notin(inside(_))
    notes(id_, caller(), n, text) <+ post(n, text) & post.id(id_)
    post.answer(id_) <= post.id(id_)
    like.refuse("no such note") <= like(id_) & notin(notes(id=id_))
    likes(id_, caller()) <+ like(id_)
    count_members.answer(count()) <= members(_)
    feed.answer(n, text, user, id_) <= notes(id_, user, n, text)
    liked.answer(n, id_, count(user)) <= notes(id=id_, n=n) & or_zero(likes(id_, user))
    mine.answer(text) <= notes(user=caller(), text=text)


cluster = Cluster(club=Club * 3)
