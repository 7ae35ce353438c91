"""A list on three phones that counts how often each thing was added and removed.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.3.4, "PN-Set".
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, converged, ghost, here, input, notin, output,
    roster, scratch, sum_, table, use, variables,
)
from bloomish.programs.book.lib.diary import Diary

change, count, item, phone, request, tag = variables("change count item phone request tag")


class Phone(Program):
    phones = roster("phone")
    add = input(request=str, item=str)
    remove = input(request=str, item=str)
    tell = channel(to=Address, item=str, tag=(Address, str), change=int)
    changes = table(item=str, tag=(Address, str), change=int, durable=True)
    total = scratch(item=Key(str), count=int)
    items = output(item=str)
    converged(items)

    # Equal rows merge into one row.  So each change has its request as a tag, to keep it distinct.
    changes(item, (here, request), 1) <= add(request, item)
    changes(item, (here, request), -1) <= remove(request, item)
    changes(item, tag, change) <= tell(_, item, tag, change)
    tell(phone, item, tag, change) <~ changes(item, tag, change) & phones(phone)
    total(item, sum_(change)) <= changes(item, _, change)
    items(item) <= total(item, count) & (count > 0)

    # The claim: a thing is on the list if users have added it more often than they removed it.
    diary = use(Diary, reader="phone")
    asked = scratch(phone=Address, request=str, item=str, change=int)
    wanted = scratch(item=str, count=int)
    pre = scratch(item=str, listed=bool)
    post = scratch(item=str, listed=bool)
    ghost(asked, wanted, pre, post)

    diary.note(request, item, 1) <= add(request, item)
    diary.note(request, item, -1) <= remove(request, item)
    asked(phone, request, item, change) <= diary.entries(phone, _, request, item, change)
    wanted(item, sum_(change)) <= asked(_, _, item, change)  # bloomish: ignore[merged-rows]
    pre(item, count > 0) <= wanted(item, count)
    post(item, True) <= items(item)
    post(item, False) <= wanted(item, _) & notin(items(item))


cluster = Cluster(phone=Phone * 3).as_written()
