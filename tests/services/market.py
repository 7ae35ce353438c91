"""The everyday calls of a market: feeds, inboxes, rankings, searches and dashboards.

A call is the order of its page, its rules and its SQL.  `A` stands for the head of the answer, `Q`
for the call, and `V` and `W` for scratches.

python -m tests.services.market [CALL ...]      what each call reads at two sizes, and its notes
"""

import re
import sqlite3
import sys
from contextlib import closing

from tests.services.random_services import loaded
from tests.services.visits import Visits, notes_of

SOURCE = """\
from bloomish import *

a, b, c, d, i, ids, k, m, me, n, o, p, s, t, text, u, w, x = variables(
    "a b c d i ids k m me n o p s t text u w x"
)

class Market(Service):
    users = table(id=Key(int), name=str, city=int, banned=bool)
    items = table(id=Key(int), seller=int, kind=int, price=int, at=int, ends=int | None, title=str)
    orders = table(id=Key(int), item=int, buyer=int, seller=int, cents=int, day=int, paid=bool)
    parcels = table(id=Key(int), courier=int | None, kg=int)
    mails = table(id=Key(int), sender=int, to=int, thread=int, at=int, seen=bool)
    stars = table(item=Key(int), user=Key(int), n=int)
    follows = table(fan=int, star=int)
    blocks = table(user=int, other=int)
    tags = table(item=int, tag=str)
"""
SCHEMA = {
    "users(id INTEGER PRIMARY KEY, name, city, banned)": "name; city; lower(name)",
    "items(id INTEGER PRIMARY KEY, seller INT, kind, price, at, ends, title)": (
        "seller, at; kind, price; kind, at; price; at; ends; title; coalesce(ends, 999999); "
        "ends - at; lower(title); kind, coalesce(ends, 999999); ends IS NULL, at DESC"
    ),
    "orders(id INTEGER PRIMARY KEY, item INT, buyer, seller INT, cents, day, paid)": (
        "item; buyer, day; seller, day; day; cents; paid, day; day / 7"
    ),
    "parcels(id INTEGER PRIMARY KEY, courier INT, kg)": "courier",
    "mails(id INTEGER PRIMARY KEY, sender, receiver, thread, at, seen)": (
        "sender, at; receiver, at; thread, at; receiver, seen, at; at"
    ),
    "stars(item INT, user, n, PRIMARY KEY (item, user))": "user",
    "follows(fan, star, PRIMARY KEY (fan, star))": "star",
    "blocks(user, other, PRIMARY KEY (user, other))": "other",
    "tags(item INT, tag, PRIMARY KEY (item, tag))": "tag, item",
}
GIVEN = {"me": 3, "x": 5, "ids": (2, 4, 9), "text": "n0001"}
PAGE = 4
SIZES = (800, 3200)


def tables_of(size):
    """Return the rows.  Each user, item and day has as many rows at every size."""
    users, all_ = size // 8, range(size)
    return {
        "users": [(k, f"n{k:05}", k % 4, k % 10 == 7) for k in range(users)],
        "items": [
            (k, k // 8, k % 5, k * 37 % size, 3 * k, 4 * k + 9 if k % 3 else None, f"n{k:05}")
            for k in all_
        ],
        "orders": [
            (k, k // 2, (k // 8 + 1 + k % 2) % users, k // 16, 5 + k * 7 % size, k // 6, k % 4 > 0)
            for k in all_
        ],
        "parcels": [(k, k // 8 if k % 3 else None, k % 7) for k in all_],
        "mails": [
            (k, k // 8, (k // 8 + 1 + k % 2) % users, k // 4, 2 * k, k % 3 > 0) for k in all_
        ],
        "stars": [(k, k // 8 + j, 1 + (k + j) % 5) for k in all_ if k % 4 for j in (0, 1)],
        "follows": [(k, (k + j) % users) for k in range(users) for j in (1, 2, 4)],
        "blocks": [(k, k + 2) for k in range(0, users, 3)],
        "tags": [(k, tag) for k in all_ for tag in (f"n{k // 6:04}", "sale")[: 1 + k % 2]],
    }


ITEM, ORDER = "items(i, s, k, p, t, w, u)", "orders(o, i, b, s, c, d, _)"
MAIL, MINE = "mails(m, a, b, n, t, _)", "either(a == me, b == me)"
IS_MINE, IS_PARTY = "(sender = :me OR receiver = :me)", "(buyer = :me OR seller = :me)"
SELLER = "items JOIN users ON users.id = seller"
FOLLOWED = "IN (SELECT star FROM follows WHERE fan = :me)"
IDS = "IN (2, 4, 9)"
PREFIX = "BETWEEN :text AND :text || '~'"
VIEW = "V = scratch(key=Key(int), n=int); "
DAILY = f"{VIEW}V(d, sum_(c)) <= orders(day=d, cents=c); "
SALES = f"{VIEW}V(s, sum_(c)) <= orders(seller=s, cents=c); "
RATED = f"{VIEW}V(i, count()) <= items(id=i) & or_zero(stars(i, _, _)); "
STARS = "(SELECT count(*) FROM stars WHERE item = items.id)"
LOADS = "SELECT id, (SELECT total(kg) FROM parcels WHERE courier = users.id) FROM users"
CARRIED = "users(id=u) & or_zero(parcels(_, u, w))"
# fmt: off
CALLS = {
    # feeds
    "home": ("-a", f"A(t, i) <= Q & follows(me, s) & {ITEM} & notin(blocks(me, s))",
        f"SELECT at, id FROM items WHERE seller {FOLLOWED} "
        "AND seller NOT IN (SELECT other FROM blocks WHERE user = :me)"),
    "public": ("-a", f"A(t, i) <= Q & {ITEM} & users(s, _, _, False) & notin(blocks(me, s))",
        f"SELECT at, items.id FROM {SELLER} WHERE NOT banned "
        "AND NOT EXISTS (SELECT 1 FROM blocks WHERE user = :me AND other = seller)"),
    "my_city": ("-a", f"A(t, i) <= Q & users(me, _, c, _) & users(s, _, c, False) & {ITEM}",
        "SELECT at, items.id FROM items CROSS JOIN users ON users.id = seller "
        "WHERE NOT banned AND city = (SELECT city FROM users WHERE id = :me)"),
    "friends_of_friends": ("-a", f"A(t, i) <= Q & follows(me, a) & follows(a, s) & {ITEM}",
        "SELECT at, id FROM items "
        f"WHERE seller IN (SELECT star FROM follows WHERE fan {FOLLOWED})"),
    "own_or_followed": ("-a", f"A(t, i) <= Q & follows(me, a) & {ITEM} & either(s == a, s == me)",
        f"SELECT at, id FROM items WHERE seller = :me OR seller {FOLLOWED}"),
    "rare_tag": ("-a", f"A(t, i) <= Q & tags(i, text) & {ITEM}",
        "SELECT at, id FROM items JOIN tags ON item = id WHERE tag = :text"),
    "common_tag": ("-a", f"A(t, i) <= tags(i, 'sale') & {ITEM}",
        "SELECT at, id FROM items CROSS JOIN tags ON item = id WHERE tag = 'sale'"),
    "two_tags": ("a", f"A(p, i) <= Q & tags(i, 'sale') & tags(i, text) & {ITEM}",
        "SELECT price, id FROM tags a CROSS JOIN tags b USING (item) JOIN items ON item = id "
        "WHERE a.tag = :text AND b.tag = 'sale'"),
    "unsold": ("-a", f"A(t, i) <= {ITEM} & notin(orders(item=i))",
        "SELECT at, id FROM items WHERE NOT EXISTS (SELECT 1 FROM orders WHERE item = items.id)"),
    "starred": ("-a", f"A(t, i) <= Q & stars(i, me, _) & {ITEM} & users(s, _, _, False)",
        f"SELECT at, items.id FROM {SELLER} JOIN stars ON item = items.id "
        "WHERE user = :me AND NOT banned"),
    "feed_with_stars": ("-a", f"{RATED}A(t, n) <= Q & follows(me, s) & {ITEM} & V(i, n)",
        f"SELECT at, {STARS} FROM items WHERE seller {FOLLOWED}"),
    "public_with_stars": ("-a", f"{RATED}A(t, n) <= {ITEM} & users(s, _, _, False) & V(i, n)",
        f"SELECT at, {STARS} FROM {SELLER} WHERE NOT banned"),
    "with_best_star": ("-a", f"A(t, max_(n)) <= {ITEM} & stars(i, _, n)",
        "SELECT at, max(n) FROM items CROSS JOIN stars ON item = id GROUP BY at"),
    # inboxes
    "all_mail": ("-a", f"A(t, m) <= Q & {MAIL} & {MINE}",
        f"SELECT at, id FROM mails WHERE {IS_MINE}"),
    "dialog": ("-a", f"A(t, m) <= Q & {MAIL} & either((a == me) & (b == x), (a == x) & (b == me))",
        "SELECT at, id FROM mails "
        "WHERE sender = :me AND receiver = :x OR sender = :x AND receiver = :me"),
    "unread_first": ("-a b", "A(when(s, 0, 1), m) <= Q & mails(m, _, me, _, _, s)",
        "SELECT NOT seen, id FROM mails WHERE receiver = :me"),
    "unread_by_sender": ("", "A(a, count()) <= Q & mails(_, a, me, _, _, False)",
        "SELECT sender, count(*) FROM mails WHERE receiver = :me AND NOT seen GROUP BY 1"),
    "threads": ("-b", f"A(n, max_(t)) <= Q & {MAIL} & {MINE}",
        f"SELECT thread, max(at) FROM mails WHERE {IS_MINE} GROUP BY 1"),
    "last_mail": ("", f"A(0, max_(t)) <= Q & {MAIL} & {MINE}",
        f"SELECT 0, max(at) FROM mails WHERE {IS_MINE}"),
    "thread_list": ("-a", f"{VIEW}V(n, max_(t)) <= {MAIL}; "
        "A(t, n) <= Q & mails(to=me, thread=n) & V(n, t)",
        "SELECT max(at), thread FROM mails "
        "WHERE thread IN (SELECT thread FROM mails WHERE receiver = :me) GROUP BY 2"),
    "mail_of_decent": ("-a", f"A(t, m) <= Q & {MAIL} & {MINE} & users(a, _, _, False)",
        "SELECT at, mails.id FROM mails JOIN users ON users.id = sender "
        f"WHERE {IS_MINE} AND NOT banned"),
    "never_written": ("", f"V = scratch(id=int); V(s) <= Q & follows(me, s) & {MAIL} & "
        "either((a == me) & (b == s), (a == s) & (b == me)); "
        "A(s, 0) <= Q & follows(me, s) & notin(V(s))",
        "SELECT star, 0 FROM follows WHERE fan = :me AND NOT EXISTS (SELECT 1 FROM mails "
        "WHERE sender = :me AND receiver = star OR sender = star AND receiver = :me)"),
    "no_block_either_way": ("-a", "V = scratch(one=int, other=int); "
        "V(u, s) <= users(id=u) & blocks(a, b) & either(a == u, b == u) & (s == a + b - u); "
        f"A(t, i) <= Q & follows(me, s) & {ITEM} & notin(V(me, s))",
        f"SELECT at, id FROM items WHERE seller {FOLLOWED} AND NOT EXISTS (SELECT 1 FROM blocks "
        "WHERE user = :me AND other = seller OR user = seller AND other = :me)"),
    "mail_of_a_team": ("", f"A(u, count()) <= Q & follows(me, u) & {MAIL} & either(a == u, b == u)",
        "SELECT star, count(*) FROM follows JOIN mails ON sender = star OR receiver = star "
        "WHERE fan = :me GROUP BY 1"),
    "some_threads": ("", f"A(n, count()) <= Q & {MAIL} & one_of(n, ids)",
        f"SELECT thread, count(*) FROM mails WHERE thread {IDS} GROUP BY 1"),
    "mail_of_a_list": ("-a", f"A(t, m) <= Q & {MAIL} & either(one_of(a, ids), one_of(b, ids))",
        f"SELECT at, id FROM mails WHERE sender {IDS} OR receiver {IDS}"),
    # rankings
    "top_sellers": ("-a", f"{SALES}A(n, s) <= V(s, n) & users(s, _, _, False)",
        "SELECT sum(cents), seller FROM orders JOIN users ON users.id = seller "
        "WHERE NOT banned GROUP BY 2"),
    "most_stars": ("-a", f"{RATED}A(n, i) <= V(i, n)", f"SELECT {STARS}, id FROM items"),
    "most_stars_of_kind": ("-a", f"{RATED}A(n, i) <= Q & V(i, n) & items(id=i, kind=me)",
        f"SELECT {STARS}, id FROM items WHERE kind = :me"),
    "top_friends": ("-a", f"{SALES}A(n, s) <= Q & follows(me, s) & V(s, n)",
        f"SELECT sum(cents), seller FROM orders WHERE seller {FOLLOWED} GROUP BY 2"),
    "top_of_city": ("-a", f"{SALES}A(n, s) <= Q & users(s, _, me, _) & V(s, n)",
        "SELECT sum(cents), seller FROM orders JOIN users ON users.id = seller "
        "WHERE city = :me GROUP BY 2"),
    "top_of_a_day": ("-b", "A(b, sum_(c)) <= Q & orders(buyer=b, cents=c, day=x)",
        "SELECT buyer, sum(cents) FROM orders WHERE day = :x GROUP BY 1"),
    "dearest_orders": ("-a", f"A(c, o) <= {ORDER} & items(id=i, kind=2) & users(b, _, _, False)",
        "SELECT cents, orders.id FROM orders CROSS JOIN items ON item = items.id "
        "CROSS JOIN users ON users.id = buyer WHERE kind = 2 AND NOT banned"),
    "how_many_cheaper": ("", f"A(0, count()) <= Q & {ITEM} & (p < x)",
        "SELECT 0, count(*) FROM items WHERE price < :x"),
    # searches
    "by_prefix": ("a", "A(i, c) <= Q & users(i, u, c, False) & u.startswith(text)",
        f"SELECT id, city FROM users WHERE name {PREFIX} AND NOT banned"),
    "title_or_seller": ("a", f"A(p, i) <= Q & {ITEM} & either(u.startswith(text), s == me)",
        f"SELECT price, id FROM items WHERE title {PREFIX} OR seller = :me"),
    "seller_by_prefix": ("-a", f"A(t, i) <= Q & {ITEM} & users(s, n, _, _) & n.startswith(text)",
        f"SELECT at, items.id FROM {SELLER} WHERE name {PREFIX}"),
    "any_case": ("", "A(i, c) <= Q & users(i, u, c, _) & either(u.lower() == text, i == x)",
        "SELECT id, city FROM users WHERE lower(name) = :text OR id = :x"),
    "between_titles": ("", f"A(i, s) <= Q & {ITEM} & (u >= text) & (u < 'n00015')",
        "SELECT id, seller FROM items WHERE title >= :text AND title < 'n00015'"),
    "kinds_by_price": ("a", f"A(p, i) <= Q & {ITEM} & one_of(k, ids) & (p >= x)",
        f"SELECT price, id FROM items WHERE kind {IDS} AND price >= :x"),
    "cheap_and_new": ("-a", f"A(t, i) <= Q & {ITEM} & (p < x)",
        "SELECT at, id FROM items INDEXED BY items3 WHERE price < :x"),
    "outliers": ("", f"A(p, i) <= Q & {ITEM} & either(p < x, t < x)",
        "SELECT price, id FROM items WHERE price < :x OR at < :x"),
    "id_or_item": ("", f"A(o, c) <= Q & {ORDER} & either(o == x, i == x, b == x)",
        "SELECT id, cents FROM orders WHERE id = :x OR item = :x OR buyer = :x"),
    "across_a_join": ("", "A(o, i) <= Q & orders(id=o, item=i, buyer=b) & items(id=i, seller=s) & "
        "either(b == me, s == me)",
        "SELECT orders.id, item FROM orders JOIN items ON item = items.id "
        "WHERE buyer = :me OR item IN (SELECT id FROM items WHERE seller = :me)"),
    "ending_soon": ("a", f"A(when(w == None, 999999, w), i) <= Q & {ITEM} & (k == me)",
        "SELECT coalesce(ends, 999999), id FROM items WHERE kind = :me"),
    "ending_of_decent": ("a", f"A(when(w == None, 999999, w), i) <= {ITEM} & users(s, _, _, False)",
        f"SELECT coalesce(ends, 999999), items.id FROM {SELLER} WHERE NOT banned"),
    "longest": ("-a", f"A(w - t, i) <= {ITEM} & (w != None)",
        "SELECT ends - at, id FROM items WHERE ends IS NOT NULL"),
    "open_or_later": ("-a", f"A(t, i) <= Q & {ITEM} & either(w == None, w > x)",
        "SELECT at, id FROM items WHERE ends IS NULL OR +ends > :x"),
    "computed_of_kinds": ("a", f"A(when(w == None, 999999, w), i) <= Q & {ITEM} & one_of(k, ids)",
        f"SELECT coalesce(ends, 999999), id FROM items WHERE +kind {IDS}"),
    "computed_of_cheap": ("-a", f"A(t - p, i) <= Q & {ITEM} & (p < x)",
        "SELECT at - price, id FROM items WHERE price < :x"),
    "computed_of_dear": ("-a", f"A(t - i, i) <= Q & {ITEM} & (p > x)",
        "SELECT at - id, id FROM items WHERE price > :x"),
    "cheap_of_decent": ("-a", "V = scratch(id=int, price=int, at=int); "
        f"V(i, p, t) <= {ITEM} & users(s, _, _, False); A(t, i) <= Q & V(i, p, t) & (p < x)",
        f"SELECT at, items.id FROM {SELLER} WHERE NOT banned AND price < :x"),
    "dear_of_decent": ("-a", "V = scratch(id=int, price=int, at=int); "
        f"V(i, p, t) <= {ITEM} & users(s, _, _, False); A(t, i) <= Q & V(i, p, t) & (p > x)",
        f"SELECT at, items.id FROM {SELLER} WHERE NOT banned AND price > :x"),
    # dashboards
    "one_day": ("", f"{DAILY}A(d, n) <= Q & V(d, n) & (d == x)",
        "SELECT day, sum(cents) FROM orders WHERE day = :x GROUP BY 1"),
    "one_week": ("", f"{DAILY}A(d, n) <= Q & V(d, n) & (x <= d) & (d < x + 7)",
        "SELECT day, sum(cents) FROM orders WHERE day BETWEEN :x AND :x + 6 GROUP BY 1"),
    "good_days": ("", f"{DAILY}A(d, n) <= Q & V(d, n) & (d < x + 7) & (n > 50)",
        "SELECT day, sum(cents) n FROM orders WHERE day < :x + 7 GROUP BY 1 HAVING n > 50"),
    "last_days": ("-a", f"{DAILY}A(d, n) <= V(d, n)",
        "SELECT day, sum(cents) FROM orders GROUP BY 1"),
    "two_days": ("", f"{DAILY}A(d, n) <= Q & V(d, n) & either(d == x, d == x - 1)",
        "SELECT day, sum(cents) FROM orders WHERE day IN (:x, :x - 1) GROUP BY 1"),
    "growth": ("", f"{DAILY}A(d, n - m) <= Q & V(d, n) & V(d - 1, m) & (d <= x)",
        "SELECT day, sum(cents) - (SELECT sum(cents) FROM orders WHERE day = o.day - 1) "
        "FROM orders o WHERE day BETWEEN 1 AND :x GROUP BY 1"),
    "best_day": ("", f"{DAILY}A(0, max_(n)) <= Q & V(d, n) & (d <= x)",
        "SELECT 0, max(n) FROM (SELECT sum(cents) n FROM orders WHERE day <= :x GROUP BY day)"),
    "best_days": ("-a", f"{DAILY}A(n, d) <= Q & V(d, n) & (d <= x + 3)",
        "SELECT sum(cents), day FROM orders WHERE day <= :x + 3 GROUP BY 2"),
    "weeks": ("", f"{VIEW}V(d // 7, sum_(c)) <= {ORDER}; A(d, n) <= Q & V(d, n) & (d <= me)",
        "SELECT day / 7, sum(cents) FROM orders WHERE day / 7 <= :me GROUP BY 1"),
    "turnover": ("", f"A(d, sum_(c)) <= Q & {ORDER} & either(b == me, s == me)",
        f"SELECT day, sum(cents) FROM orders WHERE {IS_PARTY} GROUP BY 1"),
    "turnover_view": ("", f"{VIEW}V(u, sum_(c)) <= users(id=u) & {ORDER} & either(b == u, s == u); "
        "A(me, n) <= Q & V(me, n)", f"SELECT :me, sum(cents) FROM orders WHERE {IS_PARTY}"),
    "deals_view": ("", f"{VIEW}V(u, count()) <= users(id=u) & {ORDER} & either(b == u, s == u); "
        "A(me, n) <= Q & V(me, n)", f"SELECT :me, count(*) FROM orders WHERE {IS_PARTY}"),
    "sellers_page": ("a", f"{SALES}A(s, n) <= users(s, _, _, False) & V(s, n)",
        "SELECT users.id, sum(cents) FROM users CROSS JOIN orders ON seller = users.id "
        "WHERE NOT banned GROUP BY 1"),
    "two_views": ("-a", f"{RATED}W = scratch(key=Key(int), n=int); "
        "W(i, sum_(c)) <= items(id=i) & or_zero(orders(item=i, cents=c)); "
        f"A(t, n + m) <= Q & {ITEM} & (k == me) & V(i, n) & W(i, m)",
        f"SELECT at, {STARS} + (SELECT total(cents) FROM orders WHERE item = items.id) "
        "FROM items WHERE kind = :me"),
    "with_any_star": ("-a", f"{RATED}A(t, n) <= {ITEM} & V(i, n) & (n > 0)",
        f"SELECT at, {STARS} n FROM items WHERE n > 0"),
    "well_rated": ("-a", f"{VIEW}V(i, sum_(n)) <= stars(i, _, n); "
        f"A(t, n) <= {ITEM} & V(i, n) & (n > 4)",
        "SELECT at, (SELECT sum(n) FROM stars WHERE item = id) s FROM items WHERE s > 4"),
    "oldest_unpaid": ("a", "A(d, o) <= orders(id=o, buyer=b, day=d, paid=False) & "
        "users(b, _, _, False)",
        "SELECT day, orders.id FROM orders JOIN users ON users.id = buyer "
        "WHERE paid = 0 AND NOT banned"),
    "kinds_of_a_week": ("", f"A(k, sum_(c)) <= Q & {ORDER} & items(id=i, kind=k) & (d < x)",
        "SELECT kind, sum(cents) FROM orders CROSS JOIN items ON item = items.id "
        "WHERE day < :x GROUP BY 1"),
    # a reference that is optional
    "loads": ("a", f"{VIEW}V(u, sum_(w)) <= {CARRIED}; A(u, n) <= users(id=u) & V(u, n)", LOADS),
    "loads_at_once": ("a", f"A(u, sum_(w)) <= {CARRIED}", LOADS),
    "loads_or_default": ("a", "V, W = scratch(u=int, n=int), scratch(u=int | None, n=int); "
        "W(u, sum_(w)) <= parcels(_, u, w); V(u, n) <= users(id=u) & W(u, n); "
        "V(u, 0) <= users(id=u) & notin(W(u, _)); A(u, n) <= users(id=u) & V(u, n)", LOADS),
    "my_load": ("", f"{VIEW}V(u, sum_(w)) <= parcels(_, u, w) & (u != None); "
        "A(me, n) <= Q & V(me, n)", f"{LOADS} WHERE id = :me"),
}
# fmt: on


def market_with(calls):
    """Return the service with a query for each call."""
    lines = []
    for name, (order, rules, _) in calls.items():
        first = f".first({PAGE}, by={(*order.split(),)})" * bool(order)
        parts = {"A": f"{name}.answer", "Q": f"{name}(me, x, ids, text)"}
        parts |= {"V": f"{name}_v", "W": f"{name}_w"}
        lines.append(f"{name} = query(me=int, x=int, ids=list[int], text=str)")
        lines[-1] += f".returns(a=int, b=int){first}"
        lines += re.sub(r"\b[AQVW]\b", lambda found, by=parts: by[found[0]], rules).split("; ")
    return loaded(SOURCE + "".join(f"    {line}\n" for line in lines), "Market")


def database_of(tables):
    database = sqlite3.connect(":memory:")
    for (table, indexes), (name, rows) in zip(SCHEMA.items(), tables.items(), strict=True):
        database.execute(f"CREATE TABLE {table}")
        database.executemany(f"INSERT INTO {name} VALUES ({', '.join('?' * len(rows[0]))})", rows)
        for number, columns in enumerate(indexes.split("; ")):
            database.execute(f"CREATE INDEX {name}{number} ON {name} ({columns})")
    database.execute("ANALYZE")
    return database


def work_of(visits, calls, size):
    """Compare each call with SQLite.  Return the rows that it reads, and the steps of SQLite."""
    tables, work, steps = tables_of(size), {}, []
    node = visits.start(tables)
    node.evaluator.index_in_advance(0, True)  # as for large tables
    node.run({})
    with closing(database_of(tables)) as database:
        database.set_progress_handler(lambda: steps.append(10), 10)
        for name, (order, _, sql) in calls.items():
            by = [f"{1 + ('b' in one)}{' DESC' * ('-' in one)}" for one in order.split()]
            steps.clear()
            sql += f" ORDER BY {', '.join([*by, '1, 2'])}" + f" LIMIT {PAGE}" * bool(order)
            wanted = database.execute(sql, GIVEN).fetchall()
            result = visits.path(name) + ("ranks" if order else "answer")
            read = node.run(visits.inputs([(name, (*GIVEN.values(),))]), [result]).total()
            rows = node.seen[1][result]
            found = [row[2] for row in rows if row[1] < PAGE] if order else [r[1:] for r in rows]
            assert found == wanted != [], (name, found, wanted)
            work[name] = read, sum(steps)
    return work


def grows(small, large):
    return large > 1.5 * small + 20


if __name__ == "__main__":
    chosen = {name: CALLS[name] for name in sys.argv[1:] or CALLS}
    service = market_with(chosen)
    replica, notes = Visits(service), notes_of(service)
    few, many = (work_of(replica, chosen, size) for size in SIZES)
    for call in chosen:
        pairs = zip(("rows", "steps of SQLite"), few[call], many[call], strict=True)
        print(call, *(f"| {a} to {b} {what}{' GROWS' * grows(a, b)}" for what, a, b in pairs))
        for note in (note for note in notes if call in note.operations):
            print("    likely:" if note.is_likely else "    note:", note.text)
