"""Services with pages, for the tests of cursors."""

from bloomish import Default, Key, Service, SetUnion, operation, query, table, variables

a, b, c, n = variables("a b c n")


def listing(types, size, by, **parameters):
    """Return a service with a page of `size` rows, and a query for all of them in that order."""
    columns = dict(zip("abc", types, strict=True))

    class Listing(Service, offline=True):
        rows = table(**columns)
        put = operation(**columns)
        page = query(**parameters).returns(**columns).first(size, by=by)
        whole = query().returns(**columns).first(1_000, by=by)
        rows <+ put
        page.answer(a, b, c) <= rows(a, b, c)
        whole.answer(a, b, c) <= rows(a, b, c)

    return Listing


class Chat(Service, offline=True):
    messages = table(id=Key(int), at=Key(float), text=Key(str), tags=SetUnion(str))
    likes = table(id=Key(int), likes=int)
    post = operation(id=int, at=float, text=str, tags=SetUnion(str))
    like = operation(id=int, likes=int)
    history = query(room=Default(str, "a")).returns(
        at=float, id=int, likes=int, text=str
    ).first(2, by="-at")
    by_text = query().returns(text=str).first(1, by="text")
    by_tags = query().returns(at=float, tags=SetUnion(str), id=int).first(1, by="at")

    messages <+ post
    likes(a, 0) <+ post(id=a)
    likes <+- like
    history.answer(b, a, n, c) <= messages(id=a, at=b, text=c) & likes(a, n)
    by_text.answer(c) <= messages(text=c)
    by_tags.answer(b, c, a) <= messages(id=a, at=b, tags=c)
