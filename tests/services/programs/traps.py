"""A service on which the mistakes of a protocol, or of a plan, can show."""

from bloomish import (
    Key, Service, _, counter, invariant, notin, operation, query, remember, table, variables,
)

k, n = variables("k n")


class Traps(Service, offline=True):
    remember(hours=1 / 3600)

    total = counter(k=int)
    opened = table(k=int)
    blocked = table(k=int)
    lit = table(k=int)
    shut = table(k=int)
    owner = table(k=Key(int), n=int)
    negative = invariant(k=int)

    open = operation(k=int)
    add = operation(k=int, n=int)
    take = operation(k=int, n=int)
    claim = operation(k=int, n=int)
    read = query(k=int).returns(n=int)
    divide = query(n=int).returns(n=int)

    negative(k) <= total(k, n) & (n < 0)
    opened(k) <+ open(k)
    add.refuse("not open") <= add(k, _) & notin(opened(k)) & (k > 0)
    add.refuse("not positive") <= add(_, n) & (n <= 0)
    total.add(k, n) <+ add(k, n)
    total.add(k, -n) <+ take(k, n)
    owner(k, n) <+ claim(k, n)
    read.answer(n) <= read(k) & total(k, n)
    divide.answer(1 // n) <= divide(n)

    # Nothing changes the outcome of `block`, but `block` changes that of `message`.
    block = operation(k=int)
    message = operation(k=int)

    blocked(k) <+ block(k)
    message.refuse("blocked") <= message(k) & blocked(k)

    # No state lets both `close` and `enter` succeed. But `light` may come between them.
    light = operation(k=int, late=True)
    close = operation(k=int)
    enter = operation(k=int)

    lit(k) <+ light(k)
    close.refuse("lit") <= close(k) & lit(k)
    shut(k) <+ close(k)
    enter.refuse("dark") <= enter(k) & notin(lit(k))
    enter.refuse("shut") <= enter(k) & shut(k)
