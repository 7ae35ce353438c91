"""Counters that go up and down, and never wait for anybody.

Each replica counts for itself how much was added and how much was subtracted. Both numbers only
grow. The value of the counter is the difference, over all replicas.

Each replica accepts additions on its own, so nothing can keep their sum within 64 bits. The value
is therefore summed in two halves. If it is too large, a read gets both halves in `large`, and
`total` has no row for it.

Source: Shapiro et al., "A Comprehensive Study of Convergent and Commutative Replicated Data Types"
(2011), section 3.1.3.
"""

from bloomish import (
    Address, Cluster, Max, Program, _, assume, input, notin, output, scratch, sum_, table, use,
    variables,
)
from bloomish.programs.state.shared import Owned

amount, count, counter, owner, request, sign = variables("amount count counter owner request sign")
high, low = variables("high low")

HALF = 1 << 32


class Counter(Program):
    shared = use(
        Owned, key={"counter": str, "by": (Address, float), "sign": int}, value={"count": Max(int)}
    )
    add = input(request=str, counter=str, amount=int)
    read = input(request=str, counter=str)
    added = output(request=str)
    value = output(request=str, value=int)
    large = output(request=str, high=int, low=int)      # the value is high * HALF + low
    total = output(counter=str, value=int)

    sums = scratch(counter=str, sign=int, amount=int)
    halves = scratch(counter=str, high=int, low=int)
    done = scratch(request=str)
    asked = table(request=str, counter=str)
    assume("forgets", asked)

    sums(counter, 1, sum_(amount)) <= add(_, counter, amount) & (amount > 0)
    sums(counter, -1, sum_(0 - amount)) <= add(_, counter, amount) & (amount < 0)
    shared.rows(counter, owner, sign, amount) <+ (
        sums(counter, sign, amount) & shared.me(owner) & notin(shared.rows(counter, owner, sign, _))
    )
    shared.rows(counter, owner, sign, count + amount) <+ (
        sums(counter, sign, amount) & shared.me(owner) & shared.rows(counter, owner, sign, count)
    )
    done(request) <+ add(request, _, _)
    added(request) <= done(request)

    halves(counter, sum_(sign * (count // HALF)), sum_(sign * (count % HALF))) <= (
        shared.rows(counter, _, sign, count)
    )
    total(counter, amount * HALF + low % HALF) <= (
        halves(counter, high, low) & (amount == high + low // HALF)
        & (amount >= -HALF // 2) & (amount < HALF // 2)
    )
    asked(request, counter) <= read(request, counter)
    asked(request, counter) <- asked(request, counter)      # a read is answered in this tick
    value(request, amount) <= asked(request, counter) & total(counter, amount)
    value(request, 0) <= asked(request, counter) & notin(halves(counter, _, _))
    large(request, high, low) <= (
        asked(request, counter) & halves(counter, high, low) & notin(total(counter, _))
    )


cluster = Cluster(replica=Counter * 3)
