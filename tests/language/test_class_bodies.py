"""Ordinary Python in a class body gives the program that the same rules give one by one."""

import pytest

from bloomish import ProgramError, Service, notin, operation, table, variables

who = variables("who")


# fmt: off
class Declarations(Service):
    writers = table(user=str)
    close = operation(by=str)
    reopen = operation(by=str)


class OneByOne(Declarations):
    Declarations.close.refuse("close") <= Declarations.close(who) & notin(Declarations.writers(who))
    Declarations.reopen.refuse("reopen") <= (
        Declarations.reopen(who) & notin(Declarations.writers(who))
    )


def test_a_loop_states_a_rule_for_each_operation():
    class Looped(Service):
        writers = table(user=str)
        close = operation(by=str)
        reopen = operation(by=str)
        for op, reason in ((close, "close"), (reopen, "reopen")):
            forbidden = op(who) & notin(writers(who))
            op.refuse(reason) <= forbidden

    assert Looped.ir.rules == OneByOne.ir.rules
    assert Looped.ir.collections == OneByOne.ir.collections


def test_a_loop_may_range_over_inherited_operations_and_its_variable_is_free_again():
    class Looped(Declarations):
        for op in (Declarations.close, Declarations.reopen):
            if op.name:
                op.refuse(op.name) <= op(who) & notin(Declarations.writers(who))
        op = table(user=str)

    assert Looped.ir.rules == OneByOne.ir.rules
    assert Looped.op.kind == "table"


def test_del_frees_the_name_of_a_declaration():
    class Deleted(Service):
        writers = table(user=str)
        del writers
        writers = 3  # noqa: PIE794

    assert Deleted.writers == 3


def test_the_variable_of_a_loop_cannot_hide_a_declaration():
    with pytest.raises(ProgramError, match="DEC02 `close` is already declared"):
        class Looped(Service):
            close = operation(by=str)
            reopen = operation(by=str)
            for close in (reopen,):  # noqa: B020
                close.refuse("no") <= close(who)
# fmt: on
