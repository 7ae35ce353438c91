"""A program as data: `ir.Rule`, `ir.Atom` and all other nodes, and the tools that work on them.

- `nodes.py`: the node types.  Every notation is read into them.
- `aggregates.py`: the aggregates, with their properties.
- `python_references.py`, `python_source_lookup.py`: the Python functions and classes that a program
  names.
- `stored_names.py`: the names by which stores know our own modules and functions.
- `declaration_lookup.py`, `service_structure.py`: the declarations of a program and of a service,
  by name.
- `json.py`, `text.py`: the IR as JSON, and as a program writes it.
- `errors.py`, `limits.py`: errors for wrong input, and how large input may be.
- `diagnostics.py`: warnings about a program that loads, but is probably wrong.

Values:

- `scalars.py`: Decimal, the times and UUID.
- `json_documents.py`: the column type `Json`.
- `value_order.py`: the order of all values.
- `sets.py`: sets in which `1`, `1.0` and `True` differ.

Reading and changing rules:

- `walk.py`, `expression_rewriting.py`: visit and replace the parts of a rule.
- `variable_binding.py`: what a literal needs and binds, and an order in which a body can run.
- `embedding.py`, `collection_renaming.py`: embed one program in another.
- `column_updates.py`, `early_termination.py`: rules that set columns, and rules that stop early.
- `inserted_waits.py`, `pipe_collection_names.py`: the collections that are added for windows and
  sinks.
- `rule_origins.py`: the texts that mark the rules of an inserted log, commit or deduplication.
- `whole_channels.py`: the channels on which a plan keeps messages whole.
- `channel_refusals.py`: the views that a channel gets from its `refuse` rules.

Two versions of a program:

- `version_diff.py`: how they differ, one line each.
- `type_compatibility.py`: which stored values the new version would misread.
- `call_compatibility.py`: what the calls of an old client would mean.
- `operation_signatures.py`: the ids that a call has in each version.
- `migrations.py`: which migrations an upgrade runs.
- `rollback_hidden_data.py`: the data that a rollback has hidden.

Utilities:

- `frozen_dataclasses.py`: frozen dataclasses that are quick to define and to unpickle.
- `graph_searches.py`: reachable vertices, and strongly connected components.
- `memoization.py`: caches by the identity of a program or a rule.
- `notebook_display.py`: lets a result show itself at the prompt and in a notebook.
- `control_characters.py`: escapes control characters in a user's text.

To add an expression, write a class in `nodes.py`, and list it in `Expr`.  The type checker then
names the other places.

To add a column type, add a row to `TABLE` in `scalars.py`.  The row gives the type a new code, maps
its values to numbers in the same order, and says how a value is written as text.  The type's
operators go into `ARITHMETIC` in the same file.  Checks, evaluators, wire, store, JSON, clients,
simulator and prover read that table, and the engine needs no change.  `tests/values` tries each
row, so give the type some values in `VALUES` there.  A type whose values do not fit into 128 bits
is bytes to the engine, as `Json` is in `json_documents.py`.

To add an aggregate, follow one of the two examples in `tests/language/test_aggregate_kinds.py`:

1. Add a row to `_KINDS` in `aggregates.py`, with `compute=` and `result=`.  Each property that you
   leave out gets its safe default, and both evaluators call the function that computes.
2. Write the function that programs call, in `bloomish/notation/aggregates.py`.  In
   `bloomish/__init__.py`, add it to `_WORDS`, and import it as `name as name` under
   `TYPE_CHECKING`.  Leave it out of `__all__`, and list it under "New names" in
   `docs/reference/compatibility.md`.
3. Describe it in `docs/reference/language.md`, and run `python -m tests.api_page`.
4. Add it to `AGGREGATES` in `tests/services/grammar.py`, to the imports in `HEAD` there, and to
   `aggregate()` in `tests/runtime/evaluate/randomprograms.py`.  `tests/test_generators.py` checks
   both files.
5. For speed, the engine can get code of its own in `maintenance/aggregate.rs`.  Only such an
   aggregate may set `has_summary=` or `is_running=`.
"""

from bloomish.ir.nodes import (
    CLOCK,
    CRASH,
    Aggregate,
    AggregateName,
    Assume,
    Atom,
    Binary,
    Call,
    Class,
    Collection,
    Column,
    Condition,
    Const,
    Counter,
    Deployment,
    Each,
    Expr,
    Facts,
    Field,
    FunctionDecl,
    Guard,
    HeadArg,
    Here,
    InOrder,
    Intent,
    Kind,
    Lattice,
    LatticeDecl,
    Literal,
    MapExpr,
    Method,
    MethodClass,
    Migration,
    Module,
    Now,
    Operation,
    Operator,
    Partition,
    Plain,
    PlainName,
    Program,
    Random,
    Role,
    Rule,
    Service,
    SetExpr,
    Size,
    Span,
    StopAfter,
    TickNumber,
    TupleExpr,
    TupleOf,
    Type,
    Unary,
    Var,
    When,
    Wild,
)

__all__ = [
    "CLOCK",
    "CRASH",
    "Aggregate",
    "AggregateName",
    "Assume",
    "Atom",
    "Binary",
    "Call",
    "Class",
    "Collection",
    "Column",
    "Condition",
    "Const",
    "Counter",
    "Deployment",
    "Each",
    "Expr",
    "Facts",
    "Field",
    "FunctionDecl",
    "Guard",
    "HeadArg",
    "Here",
    "InOrder",
    "Intent",
    "Kind",
    "Lattice",
    "LatticeDecl",
    "Literal",
    "MapExpr",
    "Method",
    "MethodClass",
    "Migration",
    "Module",
    "Now",
    "Operation",
    "Operator",
    "Partition",
    "Plain",
    "PlainName",
    "Program",
    "Random",
    "Role",
    "Rule",
    "Service",
    "SetExpr",
    "Size",
    "Span",
    "StopAfter",
    "TickNumber",
    "TupleExpr",
    "TupleOf",
    "Type",
    "Unary",
    "Var",
    "When",
    "Wild",
]
