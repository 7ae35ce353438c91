"""The declarations of a program by name."""

from bloomish import ir


class Schema:
    """Collections, functions and lattices of a program, by name."""

    __slots__ = ("collections", "functions", "lattices", "program")

    def __init__(self, program: ir.Program) -> None:
        self.program = program
        self.collections = {collection.name: collection for collection in program.collections}
        self.functions = {function.name: function for function in program.functions}
        self.lattices = {decl.name: decl for decl in program.lattices}


def schema_of(program: ir.Program | Schema) -> Schema:
    """Return the schema of a program, or the schema itself if the caller already has it."""
    return program if isinstance(program, Schema) else Schema(program)
