"""Orders that name their customers, for `benchmarks/change.py`."""

from bloomish import Cluster, Key, Service, operation, reference, table, variables

id_, customer, item = variables("id_ customer item")


class Orders(Service):
    customers = table(customer=int)
    orders = table(id=Key(int), customer=int, item=str)
    known_customer = reference(orders, "customer", to=customers)

    sign_up = operation(customer=int, late=True)
    place = operation(id=int, customer=int, item=str)

    customers(customer) <+ sign_up(customer)
    orders(id_, customer, item) <+ place(id_, customer, item)


cluster = Cluster(shop=Orders * 3)
