"""A social feed. Only `sign_up` passes the log, because two people may want one name.

`delete` marks a post, and does not erase it. So a `like` can never lose its post, and both are
free. If `follow` and `unfollow` race, the later one in the log wins.
"""

from bloomish import (
    Cluster, Key, Service, _, count, invariant, notin, now, operation, query, table, variables,
)

at, author, name, other, post, text, user = variables("at author name other post text user")


class Feed(Service, offline=True):
    """Shows each user the latest posts of those whom they follow."""

    users = table(name=str)
    follows = table(user=str, other=str)
    posts = table(post=Key(str), author=str, at=float, text=str)
    deleted = table(post=str)
    likes = table(post=str, user=str)
    no_author = invariant(post=str)

    sign_up = operation(name=str)
    follow = operation(user=str, other=str, late=True)
    unfollow = operation(user=str, other=str, late=True)
    publish = operation(user=str, text=str)     # the id of the call names the post
    delete = operation(user=str, post=str)
    like = operation(user=str, post=str)
    timeline = query(user=str).returns(at=float, post=str, text=str).first(20, by="-at")
    liked = query(post=str).returns(likes=int)

    no_author(post) <= posts(post, user, _, _) & notin(users(user))

    sign_up.refuse("taken") <= sign_up(name) & users(name)
    users(name) <+ sign_up(name)

    follows(user, other) <+ follow(user, other)
    follows(user, other) <- unfollow(user, other)

    posts(post, user, now(), text) <+ publish(user, text) & publish.id(post)

    delete.refuse("not yours") <= delete(user, post) & notin(posts(post, user, _, _))
    deleted(post) <+ delete(_, post)

    like.refuse("no such post") <= like(_, post) & notin(posts(post, _, _, _))
    likes(post, user) <+ like(user, post)

    timeline.answer(at, post, text) <= (
        timeline(user) & follows(user, author) & posts(post, author, at, text)
        & notin(deleted(post))
    )
    liked.answer(count()) <= liked(post) & likes(post, _)


cluster = Cluster(feed=Feed * 3)
