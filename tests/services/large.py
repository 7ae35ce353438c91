"""Writes a service of any size: departments of a shop that share users, a till and its bound.

python -m tests.services.large 300      times the plan of a service of about 300 rules
"""

import os
import sys
import tempfile
import time

from bloomish import compile
from bloomish.analysis.services.operation_classes import free_operations

HEAD = """\
from bloomish import *

k, n, u, x = variables("k n u x")


class Large(Service):
    users = table(name=str)
    till = counter()
    empty = invariant(amount=int)
    sign_up = operation(name=str)
    sign_up.refuse("taken") <= sign_up(u) & users(u)
    users(u) <+ sign_up(u)
    empty(n) <= till(n) & (n < 0)
"""
DEPARTMENT = """
    stock# = counter(item=str)
    sales# = table(sale=Key(str), user=str, item=str)
    short# = invariant(item=str)
    nobody# = invariant(sale=str)
    restock# = operation(item=str, qty=int)
    buy# = operation(user=str, item=str)
    tip# = operation(user=str, amount=int)
    short#(k) <= stock#(k, n) & (n < 0)
    nobody#(x) <= sales#(x, u, _) & notin(users(u))
    restock#.refuse("too few") <= restock#(_, n) & (n <= #)
    stock#.add(k, n) <+ restock#(k, n)
    stock#.add(k, -1) <+ buy#(_, k)
    sales#(x, u, k) <+ buy#(u, k) & buy#.id(x)
    till.add(# + 1) <+ buy#(_, _)
    tip#.refuse("who") <= tip#(u, _) & notin(users(u))
    tip#.refuse("too little") <= tip#(_, n) & (n <= #)
    till.add(n) <+ tip#(_, n)
"""


def large(rules):
    """Return a service with about so many rules.  `restock` and `tip` are free."""
    names = {"__name__": "large_service"}
    exec(HEAD + "".join(DEPARTMENT.replace("#", str(n)) for n in range(rules // 10)), names)
    return compile(names["Large"])


if __name__ == "__main__":
    service = large(int(sys.argv[1]))
    with tempfile.TemporaryDirectory() as os.environ["XDG_CACHE_HOME"]:
        start = time.process_time()
        free = free_operations(service)
        seconds = time.process_time() - start
    print(f"{len(service.program.rules)} rules, {len(free)} free operations, {seconds:.1f} s")
