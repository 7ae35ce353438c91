"""Row locks, one node at a time: which transactions start, and which prepares come too late."""

from bloomish import Any, _, field, table, variables
from bloomish.programs.protocols.row_locks import RowCoordinator, RowLocks, RowParticipant
from tests.programs.scripted import Scripted

BOSS, A, B = KEEPERS = ("keeper-0", "keeper-1", "keeper-2")
ROSTERS = {"keeper": KEEPERS}
EDITION = (0, 7)
part, row, ticket = variables("part row ticket")


class ByName(RowLocks):
    """A write locks the name in its row.  Nothing is known about other entries."""

    own_edition = table(number=int)
    own_edition <= [(EDITION[1],)]
    RowLocks.edition(row) <= own_edition(row)
    RowLocks.lock(part, field(row, 0, Any), field(row, 0, Any), True) <= (
        RowLocks.unlocked(part, "write", 1, row)
    )


class Boss(RowCoordinator, ByName):
    pass


class Willing(RowParticipant, ByName):
    RowParticipant.can(ticket, part) <= RowParticipant.ask(ticket, part) & ByName.own_edition(_)


def write(name, entry="write"):
    return ((A, entry, (name,), ""),)


def started(boss, *transactions):
    """Submit transactions, and return the numbers of all that are under way."""
    for number, parts in enumerate(transactions, 1):
        boss.hears("begin", ("teller-0", number, 1, parts))
    return sorted(ticket[1] for _, _, ticket, _, _ in boss.repeats()["prepare"])


def test_rows_are_locked_only_at_a_participant_with_the_same_locks():
    boss = Scripted(Boss, BOSS, ROSTERS)
    assert started(boss, write("x")) == [1] and not boss.repeats()["decision"]
    assert started(boss, write("x"), write("y"), write("x")) == [1]
    assert boss.repeats()["decision"] == [(A, BOSS, EDITION, False)]
    boss.hears("ack", (A, (0, 8)), (B, EDITION))
    assert started(boss) == [1]
    boss.hears("ack", (A, EDITION))
    assert started(boss) == [1, 2] and not boss.repeats()["decision"]
    boss.hears("vote", (A, (1, 1), True))
    assert started(boss) == [2]  # the lock lasts until the commit has arrived
    boss.hears("ack", (A, (1, 1)))
    assert started(boss) == [2, 3]


def test_a_part_without_known_locks_conflicts_with_all_at_its_node():
    for unknown in (write("z", "older entry"), ((A, "write", (), ""),)):
        for transactions in ((unknown, write("x")), (write("x"), unknown, write("y"))):
            boss = Scripted(Boss, BOSS, ROSTERS)
            boss.hears("ack", (A, EDITION))
            assert started(boss, *transactions) == [1]


def test_a_participant_confirms_only_its_own_edition():
    node = Scripted(Willing, A, ROSTERS)
    assert node.hears("decision", (BOSS, (0, 8), False)) == {}
    assert node.hears("decision", (BOSS, EDITION, False)) == {"ack": [(BOSS, A, EDITION)]}


def test_a_prepare_is_late_only_if_a_later_ticket_has_a_conflicting_lock():
    node = Scripted(Willing, A, ROSTERS)

    def vote(number, parts):
        ((*_, yes),) = node.hears("prepare", (BOSS, (1, number), (1, 1), parts))["vote"]
        return yes

    assert vote(9, write("x")) and vote(1, write("y"))
    assert not vote(2, write("x"))
    assert not vote(3, write("z", "older entry"))
