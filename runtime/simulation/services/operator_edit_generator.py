"""Invents what an operator changes with `bloomish load` and `bloomish exec`."""

import random
from contextlib import suppress

from bloomish.ir.service_structure import Written
from bloomish.lattices.values import ValueTypeError
from bloomish.programs.serving.partitions.keys import group_of
from bloomish.programs.serving.records import EDIT, TableChange
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.services.call_generator import SHARE_OF_ANY, TRIES, CallGenerator
from bloomish.runtime.simulation.services.clients import SimulatedClients
from bloomish.runtime.simulation.services.reference_machine import MachineCall, MachineState
from bloomish.runtime.simulation.world.fault_schedule import SECOND


class SimulatedOperator:
    """Edits the tables of one service, while its clients call it."""

    def __init__(self, clients: SimulatedClients) -> None:
        self._clients = clients
        self._replicas = clients.replicas
        self._machine = self._replicas.machine
        self._world = self._replicas.world
        self._service = Written(self._machine.program)
        self._chance = random.Random(f"operator/{self._world.seed}")
        self._inventor = CallGenerator(self._machine, self._chance)

    def generate_edits(self, edits: int, seconds: float) -> None:
        """Make `edits` edits within `seconds`."""
        for _ in range(edits if self._service.tables else 0):
            self._clients.under_way += 1
            self._world.at(
                self._world.now + self._chance.randrange(int(seconds * SECOND)), self._make_edit
            )

    def _make_edit(self) -> None:
        self._clients.under_way -= 1
        group = self._chance.randrange(len(self._replicas.groups))
        node = self._chance.choice(self._replicas.groups[group])
        state = self._replicas.query_state(node)
        blindly = self._chance.random() < 2 * SHARE_OF_ANY
        for _ in range(TRIES):
            tables = self._chance.sample(self._service.tables, min(2, len(self._service.tables)))
            changes = (self._generate_change(state, table, group) for table in tables)
            edit = tuple(change for change in changes if change.old or change.new)
            if edit and (blindly or self._machine.run(state, MachineCall(EDIT, edit)).kind == "ok"):
                self._clients.edit(node, edit)
                return

    def _generate_change(self, state: MachineState, table: str, group: int) -> TableChange:
        """Delete a row, change some of its cells, insert a row, or do nothing."""
        chance = self._chance
        schema = self._machine.schemas[table]
        rows = state.tables[table].ordered()
        old = chance.sample(rows, min(len(rows), chance.randrange(2)))
        known = {cell for relation in state.tables.values() for row in relation for cell in row}
        new: list[Row] = []
        with suppress(ValueTypeError):
            cells = [self._inventor.value(type_, known) for type_ in schema.types]
            for row in old:
                cells = [chance.choice(pair) for pair in zip(row, cells, strict=True)]
            new = [schema.row(cells)] * (chance.random() < 0.7)
        old, new = (
            [row for row in side_rows if self._group_of_row(table, row) == group]
            for side_rows in (old, new)
        )
        return TableChange(table, tuple(old), tuple(new))

    def _group_of_row(self, table: str, row: Row) -> int:
        partition = self._service.service.partition
        return group_of(partition, row, self._service.partition_place(table)) if partition else 0
