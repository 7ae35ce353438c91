"""What the compiler says about a service. This interface has no rules."""

from bloomish import Key, Program, const
from bloomish.programs.serving.names import known_as


class Catalog(Program):
    # --- provides

    version = const(version=str)    # a hash of the service's rules, and of which ones are free
    # An operation, query, timer or task, and whether its calls may be answered early.
    operation = known_as("operations", const(name=Key(str), kind=str, free=bool))
    # An operation or query that may take long: it calls a function, or has a join whose size is not
    # bounded by a key.
    slow_operation = known_as("may_take_long", const(operation=str))
