"""A service that goes on selling while its replica is cut off, also after a restart."""

from bloomish import (
    Cluster, Key, Service, _, caller, count, notin, operation, query, table, variables,
)  # fmt: skip

id_, n, user = variables("id_ n user")
MONTH = 31 * 86_400


class Kiosk(Service, offline=True):
    staff = table(user=str).stale(seconds=MONTH, survives_restart=True)
    guests = table(user=str).stale(seconds=MONTH)
    sales = table(id=Key(str), qty=int)

    hire = operation(user=str)
    fire = operation(user=str)
    invite = operation(user=str)
    sell = operation(qty=int)
    treat = operation(guest=str, qty=int)
    sold = query().returns(n=int)

    staff(user) <+ hire(user)
    staff(user) <- fire(user)
    guests(user) <+ invite(user)

    for op in (sell, treat, sold):
        op.refuse("not staff", status=403) <= notin(staff(caller()))
    sell.refuse("not positive", status=400) <= sell(n) & (n <= 0)
    sell.refuse("no whole packs") <= sell(n) & (12 % n != 0)
    sales(id_, n) <+ sell(n) & sell.id(id_)

    treat.refuse("no guest") <= treat(user, _) & notin(guests(user))
    treat.refuse("no whole packs") <= treat(_, n) & (12 % n != 0)      # it fails for 0
    sales(id_, n) <+ treat(_, n) & treat.id(id_)

    sold.answer(count()) <= sales(_, _)


cluster = Cluster(kiosk=Kiosk * 3)
