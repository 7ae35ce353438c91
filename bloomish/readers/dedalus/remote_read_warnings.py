"""Warns about rules that read rows of other nodes.

Dedalus does not forbid this, and specifications (everything that only `pre` and `post` use) rely on
it. But on a real cluster, a rule can only read the rows of its own node.
"""

from bloomish import ir
from bloomish.readers.dedalus.includes import SourceWarning


def locality_warnings(program: ir.Program) -> list[SourceWarning]:
    """Return one warning for each rule of the protocol that joins rows of different nodes."""
    protocol = _protocol_collections(program)
    warnings = []
    for rule in program.rules:
        if rule.head in protocol and not rule.origin and not _is_local(rule):
            message = (
                f"this rule for `{rule.head.removesuffix('@async')}` reads rows of other nodes, "
                "but a real node has only its own rows"
            )
            warnings.append(SourceWarning(rule.span, message))
    return warnings


def _protocol_collections(program: ir.Program) -> set[str]:
    """Return the collections that are sent, and the collections that sent rows depend on."""
    protocol = {rule.head for rule in program.rules if rule.op == "<~"}
    grown = True
    while grown:
        read = {
            part.collection
            for rule in program.rules
            if rule.head in protocol
            for part in rule.body
            if isinstance(part, ir.Atom)
        }
        grown = not read <= protocol
        protocol |= read
    return protocol


def _is_local(rule: ir.Rule) -> bool:
    locations = [
        part.args[0]
        for part in rule.body
        if isinstance(part, ir.Atom) and part.args and not part.collection.endswith("@all")
    ]
    return all(location == locations[0] for location in locations)
