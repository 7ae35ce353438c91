"""Cluster: which node runs which program, as data that the runtime launches."""

import copy
import keyword
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from difflib import get_close_matches
from typing import Any, NoReturn

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.notebook_display import Displayed
from bloomish.ir.python_references import Externals
from bloomish.ir.text import role_text, type_text
from bloomish.notation.claims import Claims, CompiledClaims, compile_claims
from bloomish.notation.elaborate import compiled
from bloomish.notation.lint import lint_declarations
from bloomish.notation.program import ProgramMeta, RoleNodes
from bloomish.notation.source_locations import fail, span_of_frame, user_frame


@dataclass(frozen=True, slots=True, repr=False)
class CompiledCluster:
    """A deployment as data, and the Python behind each role's program, and the claims about it."""

    deployment: ir.Deployment
    externals: Mapping[str, Externals]
    claims: CompiledClaims | None = None

    def __repr__(self) -> str:
        roles = (
            f"{role.name}={role.program.name} * {role.size}, with {len(role.program.rules):,} rules"
            for role in self.deployment.roles
        )
        return f"<compiled cluster: {'; '.join(roles)}>"


def replicated(program: Any, members: int = 3) -> RoleNodes:
    """Run each node of a role as a group of processes: `Cluster(shard=replicated(Shard, 3) * 4)`.

    The rules still see single nodes.  A group goes on while a majority of its members is up, and a
    failover is a restart of its node.
    """
    nodes = RoleNodes(program, 1) if isinstance(program, ProgramMeta) else program  # type: ignore[arg-type]
    if not isinstance(nodes, RoleNodes) or nodes.members or type(members) is not int or members < 1:
        fail(
            "NET06",
            "`replicated` takes a program, and the number of processes for each of its nodes",
            "write `replicated(Shard, 3)`, or `replicated(Shard, 3) * 4` for four such nodes",
        )
    if hasattr(nodes.program, "_bloomish_service"):
        name = nodes.program.__name__
        fail(
            "NET06",
            f"{name} is a service, so its nodes are replicas already",
            f"write `{name} * {members}`",
        )
    return replace(nodes, members=members)


class Cluster(Displayed):
    """`Cluster(server=Server, client=Client * 2)`: the roles, and how many nodes run each.

    Nodes are named `server-0`, `client-0`, `client-1`.
    """

    def __init__(self, *args: Any, **roles: Any) -> None:
        self.span = span_of_frame(user_frame())
        if args or not roles:
            self._raise_error(
                "NET05",
                "a cluster needs roles, each with a name",
                "write `Cluster(server=Server, client=Client * 3)`",
            )
        self.roles = {name: self._validate_role(name, program) for name, program in roles.items()}
        self.claims: CompiledClaims | None = None
        self.runs_as_written = self.accepts_missing_proofs = False
        self._check_rosters()
        self._check_channels()
        for role in self.roles.values():
            lint_declarations(role.program)

    def __repr__(self) -> str:
        inside = ", ".join(
            f"{name}={role_text(role.program.__name__, role.size, role.members)}"
            for name, role in self.roles.items()
        )
        return f"Cluster({inside})"

    def claiming(self, claims: type[Claims], *, left_open: Sequence[str] = ()) -> Cluster:
        """Return this cluster with invariants about all its nodes, replacing earlier claims.

        `bloomish prove` proves them, and `sim` and `explore` test them.  No node runs their rules.
        `left_open` says what the claims do not cover, and `prove` prints that beside its result.
        """
        programs = {name: nodes.program for name, nodes in self.roles.items()}
        claimed = copy.copy(self)
        claimed.claims = compile_claims(claims, programs, left_open)
        return claimed

    def as_written(self) -> Cluster:
        """Return this cluster without inserted coordination, for rules that handle all faults.

        It then runs as with `--no-coordinate`: messages may be lost, repeated and reordered.
        """
        written = copy.copy(self)
        written.runs_as_written = True
        return written

    def without_proof(self, reason: str) -> Cluster:
        """Return this cluster with your consent to start it although a proof is missing.

        That covers a result that is `not proved`, a rule that the audit cannot follow, and a
        failed rehearsal.  It covers no question and no open need.  `reason` is for the reader.
        """
        if not isinstance(reason, str) or not reason.strip():
            fail(
                "NET05", "`without_proof` needs a reason", 'write `without_proof("tested by sim")`'
            )
        accepted = copy.copy(self)
        accepted.accepts_missing_proofs = True
        return accepted

    def compile(self, name: str = "cluster") -> CompiledCluster:
        """Return the deployment as data."""
        programs = {name: compiled(role.program) for name, role in self.roles.items()}
        roles = tuple(
            ir.Role(name, programs[name].program, role.size, members=role.members)
            for name, role in self.roles.items()
        )
        externals = {name: program.externals for name, program in programs.items()}
        return CompiledCluster(ir.Deployment(name, roles), externals, self.claims)

    def _raise_error(self, code: str, what: str, fix: str) -> NoReturn:
        raise ProgramError(self.span, what, fix, code=code)

    def _validate_role(self, name: str, program: Any) -> RoleNodes:
        if keyword.iskeyword(name) or name.startswith("_") or not name.isidentifier():
            self._raise_error("NET05", f"`{name}` cannot name a role", "use a plain Python name")
        run = program.program if isinstance(program, RoleNodes) else program
        if isinstance(run, ProgramMeta) and issubclass(run, Claims):
            self._raise_error(
                "CLA01",
                f"the role `{name}` is {run.__name__}, but no node runs claims",
                f"write `Cluster(...).claiming({run.__name__})`",
            )
        if isinstance(program, ProgramMeta):
            return RoleNodes(program, 1)  # type: ignore[arg-type]
        if not isinstance(program, RoleNodes):
            self._raise_error(
                "NET05",
                f"the role `{name}` is {program!r}, not a program",
                f"write `{name}=MyProgram`, or `{name}=MyProgram * 3` for three nodes",
            )
        return program

    def _check_rosters(self) -> None:
        """Refuse a roster of a role that the cluster does not have."""
        for role in self.roles.values():
            for collection in compiled(role.program).program.collections:
                if collection.kind == "roster" and collection.role not in self.roles:
                    self._raise_error(
                        "NET07",
                        f"{role.program.__name__} has a roster of `{collection.role}`, but the "
                        f"cluster has no such role: "
                        f'`{collection.name} = roster("{collection.role}")`',
                        self._missing_role_help(collection.role),
                    )

    def _missing_role_help(self, role: str) -> str:
        add = f"add `{role}=...` to the cluster"
        by_lower_case = {known.lower(): known for known in self.roles}
        for similar in get_close_matches(role.lower(), by_lower_case, 1, cutoff=0.75):
            return f'write `roster("{by_lower_case[similar]}")`, or {add}'
        listed = ", ".join(f"`{known}`" for known in self.roles)
        return f"{add}, or name one of its roles in the roster: {listed}"

    def _check_channels(self) -> None:
        """Refuse two channels that have one name in messages, but different columns."""
        known: dict[str, tuple[str, ir.Collection]] = {}
        for name, role in self.roles.items():
            for collection in compiled(role.program).program.collections:
                if collection.kind != "channel":
                    continue
                other, first = known.setdefault(collection.wire, (name, collection))
                if first.columns != collection.columns:
                    self._raise_error(
                        "NET08",
                        f"the roles `{other}` and `{name}` give the channel `{collection.wire}` "
                        f"different columns: {_column_list_text(first)} and "
                        f"{_column_list_text(collection)}",
                        "declare it once, in a class that both programs inherit from",
                    )


def _column_list_text(collection: ir.Collection) -> str:
    return (
        "("
        + ", ".join(f"{column.name}={type_text(column.type)}" for column in collection.columns)
        + ")"
    )
