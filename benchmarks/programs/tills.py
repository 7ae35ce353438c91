"""The tills that `python -m benchmarks sites` runs."""

from datetime import datetime

from bloomish import Cluster, Key, _, caller, notin, now, operation, table, variables
from bloomish.programs.services.tills import Tills

cents, item, n, sale, shop = variables("cents item n sale shop")


class Compared(Tills):
    """Adds a sale whose price the clerk types in, so that it reads no copied table."""

    typed_sales = table(
        sale=Key(str), shop=str, item=str, quantity=int, cents=int, clerk=str, at=datetime
    )
    sell_at = operation(shop=str, item=str, quantity=int, cents=int).returns(sale=str, cents=int)

    sell_at.refuse("only staff may do this") <= (
        sell_at(shop=shop) & notin(Tills.staff(shop, caller(), _))
    )
    sell_at.refuse("the quantity is not positive") <= sell_at(quantity=n) & (n <= 0)
    Tills.stock.add(shop, item, -n) <+ sell_at(shop, item, n, _)
    typed_sales(sale, shop, item, n, n * cents, caller(), now().to_datetime()) <+ (
        sell_at(shop, item, n, cents) & sell_at.id(sale)
    )
    sell_at.answer(sale, n * cents) <= sell_at(_, _, n, cents) & sell_at.id(sale)


cluster = Cluster(shop=Compared)
