"""Every way to write a table, and to fail."""

from bloomish import (
    Key, Max, Service, _, counter, invariant, now, operation, query, scratch, table, timer,
    variables,
)

k, n, v, x = variables("k n v x")


class Writes(Service, offline=True):
    plain = table(k=Key(int), v=int)
    high = table(k=Key(int), v=Max(int))
    total = counter()
    notes = table(id=Key(str), at=float)
    shares = scratch(k=int, share=int)
    negative = invariant(n=int)

    insert = operation(k=int, v=int)
    replace = operation(k=int, v=int)
    drop_and_insert = operation(k=int, old=int, v=int)
    two_puts = operation(k=int, v=int)
    merge = operation(k=int, v=int)
    merge_and_drop = operation(k=int)
    add_for_each = operation(n=int)
    divide = operation(n=int).returns(n=int)
    note = operation()
    tidy = timer(k=int)
    top = query().returns(k=int, v=int).first(2, by="-v")
    share = query(k=int).returns(share=int)

    negative(n) <= total(n) & (n < 0)
    shares(k, 12 // v) <= plain(k, v)
    plain(k, v) <+ insert(k, v)
    plain(k, v) <+- replace(k, v)
    plain(k, v) <- drop_and_insert(k, v, _)
    plain(k, v) <+ drop_and_insert(k, _, v)
    plain(k, v) <+- two_puts(k, v)
    plain(k, 1) <+- two_puts(k, _)
    high(k, v) <+ merge(k, v)
    high(k, 1) <+ merge_and_drop(k)
    high(k, v) <- merge_and_drop(k) & high(k, v)
    total.add(n) <+ add_for_each(n) & plain(_, _)
    divide.refuse("b") <= divide(n) & (n < 0)
    divide.refuse(x) <= divide(n) & (n < 1) & (n != 0) & (x == "a")
    divide.answer(6 // n) <= divide(n)
    notes(x, now()) <+ note.id(x)
    tidy.due(k) <= plain(k, 0)
    plain(k, 0) <- tidy(k)
    top.answer(k, v) <= plain(k, v)
    share.answer(n) <= share(k) & shares(k, n)
