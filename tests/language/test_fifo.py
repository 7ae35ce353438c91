"""The declaration of a FIFO channel."""

import pytest

from bloomish import Address, Program, ProgramError, channel, compile, table
from bloomish.ir.json import from_json, to_json
from bloomish.ir.text import collection_text


def declared(**options):
    class Wire(Program):
        down = channel(to=Address, value=int, **options)

    return compile(Wire).program.collections[0]


def test_a_fifo_channel_is_durable():
    down = declared(fifo=True)
    assert down.fifo and down.durable and down == declared(fifo=True, durable=True)
    assert from_json(to_json(down)) == down != declared(durable=True)
    assert collection_text(down) == "down = channel(to=Address, value=int, fifo=True)"


def test_other_channels_are_stored_as_before():
    assert declared(fifo=False) == declared()
    assert "fifo" not in to_json(declared(durable=True), spans=False)


def test_a_column_may_be_named_fifo():
    class Queues(Program):
        kinds = table(name=str, fifo=bool)

    assert compile(Queues).program.collections[0].columns[1].name == "fifo"
    down = declared(fifo=bool)
    assert down.columns[2].name == "fifo" and not down.fifo and not down.durable


def test_a_fifo_channel_cannot_be_plain():
    with pytest.raises(ProgramError, match="always durable"):
        declared(fifo=True, durable=False)
