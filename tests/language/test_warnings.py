"""A newcomer's mistakes load, and get a warning with a fix.  Right programs get none."""

import copy
import itertools
import json
import re
import warnings

import pytest

from bloomish import ProgramError, ProgramWarning, check
from bloomish.analysis.target_loading import load_for_analysis
from bloomish.cli.main import run
from bloomish.ir.diagnostics import CODES, Diagnostic
from tests.language import slips
from tests.pages import ROOT

IMPORTS = """\
import datetime as dt
import random as chance
import secrets, time, uuid
from datetime import UTC, datetime
from time import time as clock
from bloomish import *
a, b, n, other, text, to, sender, user = variables("a b n other text to sender user")
LIMIT = 10
STARTED = time.time()
DEADLINE, NAME = STARTED + 60, "notes"
PRICES, STAFF = {"tea": 2}, {"ann", "bo"}
def or_nothing(value):
    return "nothing" if value is None else value
def or_nothing_again(first):
    return or_nothing(value=first)
def written_by(notes, user, text=None):
    return notes(user, _ if text is None else text)
def checked(value):
    if not isinstance(value, str):
        return "nothing"
    return value.lower()
def new_token():
    return secrets.token_hex()
@function
def is_long(text: str) -> bool:
    return len(text) > 80
"""
SERVICE = """\
class App(Service):
    notes = table(user=str, text=str)
    follows = table(user=str, other=str)
    stamps = table(user=str, at=Any)
    write = operation(user=str, text=str)
    follow = operation(user=str, other=str)
    mine = query(user=str).returns(text=str)
    notes(user, text) <+ write(user, text)
    follows(user, other) <+ follow(user, other)
    mine.answer(text) <= mine(user) & notes(user, text)
"""
PROGRAM = """\
class App(Program):
    write = input(user=str, text=str)
    notes = table(user=str, text=str)
    stamps = table(user=str, at=Any)
    ping = channel(to=Address, sender=Address)
    shown = output(text=str)
    notes(user, text) <= write(user, text)
"""
NUMBERS = itertools.count()


@pytest.fixture
def app(tmp_path):
    """Write a class with further lines, and return its file.  "; " separates the lines."""

    def write(start, lines="", after=""):
        file = tmp_path / f"warned_{next(NUMBERS)}.py"
        body = "".join(f"    {line}\n" for line in lines.split("; "))
        file.write_text(IMPORTS + start + body + after)
        return file

    return write


def warnings_of(target):
    """Return the warnings about a target, and check that loading has issued the same ones."""
    with warnings.catch_warnings(record=True, action="always") as caught:
        diagnostics = load_for_analysis(target).all_diagnostics
    issued = [warning.lineno for warning in caught if warning.category is ProgramWarning]
    assert sorted(issued) == [warning.span.line for warning in diagnostics]
    return diagnostics


def stamp(value):
    return f"stamps(user, {value}) <+ write(user, _)"


LAST = "last = table(user=Key(str), text=str); "
UPDATE = LAST + "last(user, text) <+ write(user, text) & last(user, _)"
TIMER = "end = timer(user=str); end.due(a) <= notes(a, _)"
USERS = "users = table(user=Key(str), text=str, n=Default(int, 0)); "
MAYBE = "maybe = table(user=str, text=str | None); "
COUNT = USERS + "users(user).set(n=n + 1) <+ write(user, _)"

IN_BOTH = [
    (
        USERS + "users(user=user, text=text) <+- write(user, text) & users(user=user)",
        "reset-column",
        "`users(user).set(text=...) <+ ...`",
    ),
    (
        USERS + "users(user, text) <+- write(user, _) & users(user, text, _)",
        "reset-column",
        "help: give `n` a value",
    ),
    (f"{COUNT} & users(n=n)", "open-key", "takes `n` from every row"),
    (USERS + "users(a, b, n) <+- write(a, b) & users(other, _, n)", "open-key", "`user=...`"),
    (f"{stamp(1)}; {stamp(1)}", "duplicate-rule", "the same as the rule in line"),
    (stamp("user == ('ann' or 'bo')"), "lost-alternative", "`one_of(x, ['ann', 'bo'])`"),
    (stamp("one_of(user, ['ann', 'bo' 'cy'])"), "missing-comma", "write `'bo', 'cy'`"),
    (stamp("'to {user}: ' + user"), "unformatted-text", "does not get the value of `user`"),
    (f"{stamp('n')} & (n == size(user)) & (n <= 0) & (n > 9)", "never-fires", "(n <= 0, n > 9)"),
    (stamp("checked(user)"), "identity-test", "give `checked` the mark `@function`"),
    (
        f"for n in (1, 2): stamps <= [('ann', n)]; {stamp('n')}",
        "after-loop",
        "`n` still has its last value",
    ),
    (UPDATE, "insert-as-update", "write `<+-`"),
    (
        f"{UPDATE}; last(user, text) <+ write(user, text) & notin(last(user, _))",
        "insert-as-update",
        "each change of `text`",
    ),
    ("# bloomish: ignore[no-rule]", "unknown-code", "write `no-rules`"),
    ("n_ = 1  # bloomish: ignore[method, B015]", "unknown-code", "`B015`"),
    (stamp("str(uuid.uuid4())"), "import-time-call", "`uuid.uuid4()` reads random numbers"),
    (stamp("datetime.now(UTC)"), "import-time-call", "write `now()`"),
    (stamp("dt.date.today()"), "import-time-call", "write `now()`"),
    (stamp("clock() + 60"), "import-time-call", "`clock()` reads the clock"),
    (stamp("chance.randint(1, 6)"), "import-time-call", "random numbers"),
    (stamp("new_token()"), "import-time-call", "`new_token()`"),
    (stamp("DEADLINE"), "import-time-call", "`time.time()`"),
    (f"token = uuid.uuid4().hex; {stamp('token')}", "import-time-call", "`uuid.uuid4()`"),
    ("log = table(user=str, at=Default(float, time.time()))", "import-time-call", "the clock"),
    ("stamps <= [('root', new_token())]", "import-time-call", "random numbers"),
    ("(text != '')", "dropped-condition", "with `&`"),
    ("LIMIT <= size(text)", "dropped-condition", "`LIMIT <= size(text)` is not part of a rule"),
    ("(n > 0) & (n < 9)", "dropped-condition", "with `&`"),
    ("either(n > 0, n < 9)", "dropped-condition", "with `&`"),
    ("text.startswith('a')", "dropped-condition", "with `&`"),
    ("is_long(text)", "dropped-condition", "with `&`"),
    ("for _i in (1, 2): now() < n", "dropped-condition", "with `&`"),
    ("def remove(self, text): pass", "method", "declare `remove = "),
    ("notes(text, user) <- write(user, text)", "crossed-columns", "`notes(user, text)`"),
    ("stamps(user, 1) <+ write(user, _) & notes(text, user)", "crossed-columns", "swap"),
    ("old = table(user=str, text=str); old(b, a) <+ write(a, b)", "crossed-columns", "`write`'s"),
    ("if user is None: pass", "identity-test", "`(user == None)`"),
    (stamp("when(user is not None, 1, 2)"), "identity-test", "`(user != None)`"),
    (stamp("1") + " & either(user is None, user == 'a')", "identity-test", "`(user == None)`"),
    (stamp("user.upper() is True"), "identity-test", "`(user.upper() == True)`"),
    (stamp("isinstance(user, str)"), "identity-test", "`@function`"),
    (stamp("type(user) == str"), "identity-test", "`type(user)` is the same for all rows"),
    (stamp("repr(now())"), "identity-test", "`@function`"),
    (stamp("PRICES.get(user, 0)"), "identity-test", "`@function`"),
    (stamp("user in STAFF"), "identity-test", "`one_of(user, [*STAFF])`"),
    (stamp("user not in {'a'}"), "identity-test", "`not_(one_of(user, [*{'a'}]))`"),
    (MAYBE + stamp("or_nothing(a)") + " & maybe(user, a)", "identity-test", "the mark `@f"),
    (MAYBE + stamp("or_nothing_again(a)") + " & maybe(text=a)", "identity-test", "`first == None`"),
]
IN_A_SERVICE = [
    (
        USERS + "users(user).set(text=text) <+ write(user, text) & users(user, text, _)",
        "never-fires",
        "sets `text` only if the row has the new value already",
    ),
    (
        USERS + "users(user=caller(), text=text) <+- write(_, text) & users(user=caller())",
        "reset-column",
        "`users(caller()).set(text=...) <+ ...`",
    ),
    (
        USERS + "users(caller(), text) <+- write(_, text) & users(user=caller())",
        "reset-column",
        "leaves out `n`",
    ),
    (f"{UPDATE}; last(a) <- follow(a, _)", "insert-as-update", "`last(user).set(text=...) <+"),
    (f"{TIMER}; stamps(a, 0) <+ end(a)", "stays-due", "change the row of `notes`"),
    (stamp("str(uuid.uuid4())"), "import-time-call", "`& write.id(x)`"),
    (stamp("new_token()"), "import-time-call", "`& write.secret(x)`"),
    ("caller() != 'root'", "dropped-condition", "with `&`"),
    ("mine.answer(text) <= notes(user, text)", "unread-call", "`& mine(user=user)`"),
    ("mine.answer(text) <= notes(a, text)", "unread-call", "`& mine(user=a)`"),
    ("mine.answer(text) <= notes(_, text)", "unread-call", "`& mine(user=user)`"),
    ("stamps(user, a) <+ write.id(a) & notes(user, _)", "unread-call", "`& write(user=user)`"),
    ("write.refuse('again') <= notes(user, text)", "unread-call", "write(user=user, text=text)"),
    (
        "drop = operation(user=str, text=str); notes(a, b) <- drop(a, text) & notes(a, b)",
        "unread-parameter",
        "`text` of `drop`",
    ),
    ("remove = operation(text=str)", "no-rules", "not in a method"),
    ("every = query().returns(text=str)", "no-rules", "`every.answer(text) <= every() & ...`"),
    ("pay = operation(n=int); pay.refuse('no') <= pay(n) & (n < 0)", "no-rules", "only refuse"),
    ("end = timer(user=str); stamps(user, 0) <+ end(user)", "no-rules", "`end.due(user) <= ...`"),
    ("twice = invariant(user=str)", "no-rules", "never has a row"),
    ("write.refuse('empty') <= write(_, text)", "missing-condition", "every call of `write`"),
    ("bad = invariant(user=str); bad(a) <= notes(a, b)", "missing-condition", "every row"),
]
IN_A_PROGRAM = [
    ("shown(b) <= notes(_, b); shown(b) <= write(_, b)", "mixed-output", "events of `write`"),
    (f"{UPDATE}; drop = input(user=str); last(a) <- drop(a)", "insert-as-update", "`<+-`"),
    (stamp("str(uuid.uuid4())"), "import-time-call", "`random()`"),
    ("remove = input(text=str)", "no-rules", "the input `remove`"),
    ("get = input(user=str); shown(b) <= get(user) & notes(a, b)", "unread-parameter", "`user`"),
    ("get = input(user=str); shown(b) <= get(_) & notes(_, b)", "unread-parameter", "`user`"),
]
MISTAKES = [
    pytest.param(start, *case, id=f"{kind}: {case[0]}")
    for kind, start, cases in (
        ("service", SERVICE, IN_BOTH + IN_A_SERVICE),
        ("program", PROGRAM, IN_BOTH + IN_A_PROGRAM),
    )
    for case in cases
]


@pytest.mark.parametrize(("start", "lines", "code", "words"), MISTAKES)
def test_a_mistake_gets_one_warning_that_a_comment_answers(app, start, lines, code, words):
    file = app(start, lines)
    (warning,) = warnings_of(file)
    assert warning.code == code and words in warning
    source = file.read_text().splitlines()
    assert source[warning.span.line - 1].strip() in lines.split("; ")
    source[warning.span.line - 1] += "  " + re.search("`(#.*)`", warning.how_to_ignore)[1]
    assert not warnings_of(app("\n".join(source).removeprefix(IMPORTS) + "\n"))


@pytest.mark.parametrize(
    ("start", "lines"),
    [
        (SERVICE, stamp("now()")),
        (SERVICE, stamp("NAME")),
        (SERVICE, stamp("or_nothing(user)")),
        (SERVICE, stamp("PRICES.get('tea')") + "; print(type(user)); assert user is not None"),
        (SERVICE, "names = {user: 1}; " + stamp("names.get(user)")),
        (SERVICE, "for b in (None, user): " + stamp("when(b is None, 1, 2)")),
        (SERVICE, "c = user if LIMIT else None; " + stamp("1 if c is None else 2")),
        (SERVICE, MAYBE + stamp("or_nothing(a)") + " & maybe(user, a) & (a != None)"),
        (SERVICE, MAYBE + stamp("or_nothing(a)") + " & maybe(user, a) & notes(_, a)"),
        (SERVICE, MAYBE + stamp("(or_nothing(a), or_nothing(None))") + " & maybe(user, a)"),
        (SERVICE, MAYBE + stamp("1") + " & maybe(user, a) & written_by(notes, user, a)"),
        (SERVICE, stamp("datetime(2020, 1, 1, tzinfo=UTC)")),
        (SERVICE, stamp("str(uuid.uuid5(uuid.NAMESPACE_DNS, 'a'))")),
        (SERVICE, stamp("chance.Random(7).random()")),
        (SERVICE, "print(time.time()); loaded_at = time.time()"),
        (SERVICE, "is_set = text != ''; write.refuse('set') <= write(_, text) & is_set"),
        (SERVICE, "if LIMIT < 0: write.refuse('closed') <= (caller() != 'root')"),
        (SERVICE, "def guard(op): op.refuse('no') <= (caller() != 'root'); guard(write)"),
        (SERVICE, "write.refuse('no') <= notin(notes(caller(), _))"),
        (SERVICE, "mine.answer(text) <= notes('all', text)"),
        (SERVICE, "own = scratch(text=str); own(a) <= mine(b) & notes(b, a); mine.answer <= own"),
        (SERVICE, "follows(other, user) <+ follow(user, other)"),
        (SERVICE, "mine.answer(user) <= mine(user) & follows(user, other) & follows(other, user)"),
        (SERVICE, "may = query(user=str); may.refuse('no') <= may(a) & notin(notes(a, _))"),
        (SERVICE, f"{TIMER}; notes(a, b) <- end(_) & notes(a, b)"),
        (SERVICE, f"{TIMER} & notin(stamps(a, _)); stamps(a, 0) <+ end(a)"),
        (SERVICE, "def send(key: str, user: str) -> int: return 0; mail = task(send, user=str); "
                  "mail.due(a) <= notes(a, _); stamps(a, n) <+ mail(a, n)"),
        (SERVICE, f"{UPDATE}; last(user) <- write(user, _)"),
        (SERVICE, UPDATE.replace("<+", "<+-")),
        (SERVICE, LAST + "last(other, text) <+ follow(user, other) & last(user, text)"),
        (SERVICE, "top = table(user=Key(str), n=Max(int)); top(a, 1) <+ write(a, _) & top(a, _)"),
        (SERVICE, "HINT = '# bloomish: ignore[code]'"),
        (SERVICE, USERS + "users(a, b) <+- write(a, b)"),
        (SERVICE, USERS + "users(a, b, 0) <+- write(a, b) & users(user=a)"),
        (SERVICE, USERS + "users(a, b) <+- write(a, b) & users(a, _, 0)"),
        (SERVICE, USERS + "users(b, text) <+- follow(a, b) & users(a, text, _)"),
        (SERVICE, f"{COUNT} & users(user=user, n=n)"),
        (SERVICE, f"{COUNT} & users(text='template', n=n)"),
        (SERVICE, USERS + "users(a).set(n=n + 1) <+ write(_, _) & users(user=a, n=n)"),
        (SERVICE, USERS + "users(a).set(n=n) <+ write(a, b) & users(text=b, n=n)"),
        (PROGRAM, USERS + "users(a, b, max_(n)) <+- write(a, b) & users(n=n)"),
        (PROGRAM, USERS + "users('all', b, n + 1) <+- write(_, b) & users(n=n)"),
        (PROGRAM, f"for _i in (1, 2): {stamp(1)}"),
        (PROGRAM, f"_i = 1; {stamp('_i')}; _i = 2; {stamp('_i')}"),
        (PROGRAM, f"{stamp('random()')}; {stamp('random()')}"),
        (PROGRAM, f"{UPDATE}; last(user) <- write(user, _)"),
        (PROGRAM, UPDATE.replace("table", "scratch")),
        (PROGRAM, stamp("random()")),
        (PROGRAM, "ping(sender, to) <~ ping(to, sender)"),
        (PROGRAM, "feed = input(text=str, size=int); shown(text) <= feed(text, _)"),
        (PROGRAM, "end = input(time=int); assume('ends', end, below='time')"),
    ],
    ids=lambda text: text[:9] if text.startswith("class") else text,
)  # fmt: skip
def test_what_is_right_gets_no_warning(app, start, lines):
    assert not warnings_of(app(start, lines))


@pytest.mark.parametrize(
    ("lines", "codes"),
    [
        ("# bloomish: ignore[method, no-rules] for later; # and more; gone = operation()", []),
        ("gone = operation(;     user=str,  # bloomish: ignore[no-rules]; )", []),
        ("gone = operation()  # bloomish: ignore[method]", ["no-rules"]),
        ("old = operation()  # bloomish: ignore[no-rules]; gone = operation()", ["no-rules"]),
        ("gone = operation(); # bloomish: ignore[no-rules]", ["no-rules"]),
    ],
)
def test_a_comment_answers_only_its_own_statement_and_codes(app, lines, codes):
    assert [warning.code for warning in warnings_of(app(SERVICE, lines))] == codes


@pytest.mark.parametrize(
    ("lines", "codes"),
    [
        (f"ks = iter([1, 2]); most = max(ks); for k in ks:;     {stamp('k')}", ["after-loop"]),
        (f"ks = iter([1, 2]); for k in ks:;     {stamp('k')}", []),
        (f"for k in (1, 2):;     {stamp('k')}; for k in (3, 4):;     {stamp('k')}", []),
        (f"for k in (1, 2):;     if k > 1: break; {stamp('k')}", []),
        (f"for k in (1, 2): last = k; k = 3; {stamp('k')}", []),
        (stamp("text.replace('{user}', user)").replace("_)", "text)"), []),
        (stamp("'{nobody}' + user"), []),
        (stamp("one_of(user, ['a long ';     'name', \"it's \" 'so'])"), []),
        (stamp("'' or 'none'"), []),
    ],
)
def test_plain_python_gets_a_warning_only_for_a_slip(app, lines, codes):
    assert [warning.code for warning in warnings_of(app(PROGRAM, lines))] == codes


def test_a_subclass_may_add_the_rules_and_inherits_the_warnings(app):
    heir = "class Heir(App):\n    App.notes(user, text) <- App.remove(user, text)\n"
    file = app(SERVICE, "remove = operation(user=str, text=str); (n > 0)", heir)
    assert [warning.code for warning in warnings_of(file)] == ["dropped-condition"]


def test_a_subclass_may_delete_the_row_that_an_insert_replaces(app):
    heir = "class Heir(App):\n    App.last(user) <- App.write(user, _)\n"
    assert not warnings_of(app(SERVICE, UPDATE, heir))


def test_a_timer_may_end_its_due_row_through_a_cascade(app):
    lines = (
        "users = table(user=str); posts = table(user=str, text=str); "
        "by_user = reference(posts, 'user', to=users, cascade=True); "
        "end = timer(user=str); end.due(a) <= posts(a, _); users(a) <- end(a)"
    )
    assert not warnings_of(app(SERVICE, lines))


def test_a_cluster_has_the_warnings_of_all_roles_and_modules(app):
    after = (
        "class Outer(Program):\n    inner = use(App)\n"
        + SERVICE.replace("App", "Notes")
        + "    remove = operation()\ncluster = Cluster(outer=Outer * 2, notes=Notes * 3)\n"
    )
    file = app(PROGRAM, "(n > 0)", after)
    assert [warning.code for warning in warnings_of(file)] == ["dropped-condition", "no-rules"]


def test_a_method_with_the_name_of_its_operation_is_not_told_to_take_another(app):
    with pytest.raises(ProgramError, match="has no methods; write rules that read `write"):
        load_for_analysis(app(SERVICE, "def write(self, user, text): pass"))


@pytest.mark.filterwarnings("ignore::bloomish.ProgramWarning")
def test_a_report_has_the_warnings_as_data(app):
    file = app(PROGRAM, "(n > 0)")
    (warning,) = copy.deepcopy(check(file).warnings)
    assert isinstance(warning, Diagnostic) and warning.span.text == "(n > 0)"
    assert warning == f"{file}:{warning.span.line}: {warning.what}\n  help: {warning.fix}"


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("start", [SERVICE, PROGRAM], ids=["service", "program"])
@pytest.mark.parametrize(
    "options",
    ["", "--why all", "--why cost", "--format json", "--format sarif", "--format dot"]
    + ["--coordinate", "--witness --states 50"],
)
def test_check_shows_a_warning_once_and_fails_only_if_strict(app, capsys, recwarn, start, options):
    assert run(["check", str(app(start)), "--strict", *options.split()]) == 0
    doubted = app(start, "def helper(self): pass")
    assert run(["check", str(doubted), *options.split()]) == 0
    assert "".join(capsys.readouterr()).count("write rules that read it") == 1
    assert run(["check", str(doubted), "--strict", *options.split()]) == 1
    assert run(["check", str(app(start, "(n > 0)")), *options.split()]) == 2
    places = 2 if "json" in options else 1  # it is among the `warnings` and the `errors`
    assert "".join(capsys.readouterr()).count("is not part of a rule") == places
    assert not [warning for warning in recwarn if warning.category is ProgramWarning]


def test_sarif_has_the_code_and_the_line(app, capsys):
    file = app(PROGRAM, "(n > 0)")
    run(["check", str(file), "--format", "sarif"])
    (log,) = json.loads(capsys.readouterr().out)["runs"]
    (result,) = log["results"]
    assert log["tool"]["driver"]["rules"][result["ruleIndex"]]["id"] == "dropped-condition"
    assert result["level"] == "error"
    line = result["locations"][0]["physicalLocation"]["region"]["startLine"]
    assert file.read_text().splitlines()[line - 1].strip() == "(n > 0)"


PAGES = (
    "page = query(user=str, before=str).returns(text=str, user=str).first(2, by='-text'); "
    "page.answer(text, other) <= page(user, a) & follows(user, other) & notes(other, text) "
    "& (text < a)"
)


@pytest.mark.slow
@pytest.mark.parametrize("start", [SERVICE, PROGRAM], ids=["service", "program"])
def test_the_short_report_has_all_warnings_and_still_its_verdicts(app, capsys, start):
    run(["check", str(app(start, "; ".join(f"(n > {number})" for number in range(20))))])
    report = capsys.readouterr().out
    assert report.count("error: ") == 20 and "more lines" not in report


@pytest.mark.slow
@pytest.mark.parametrize("is_partitioned", [False, True])
def test_the_short_report_says_that_pages_skip_rows(app, capsys, is_partitioned):
    lines = (
        "log = table(user=Key(str), number=Key(int), text=str); "
        "page = query(user=str, before=str).returns(text=str, n=int).first(2, by='-text'); "
        "page.answer(text, n) <= page(user, a) & log(user, n, text) & (text < a)"
    )
    file = app(SERVICE, "partition(by='user', groups=2); " * is_partitioned + lines)
    assert run(["check", str(file), "--strict"]) == 1
    assert capsys.readouterr().out.count("skip the rows that tie") == 1


@pytest.mark.slow
def test_a_cached_report_notices_a_new_comment(app, capsys):
    views = "".join(
        f"view{number} = scratch(user=str); view{number}(a) <= notes(a, _); "
        for number in range(12)
    )
    file = app(SERVICE, views + PAGES)
    assert run(["check", str(file), "--strict"]) == 1
    file.write_text(f"{file.read_text().rstrip()}  # bloomish: ignore[skipped-ties]\n")
    assert run(["check", str(file), "--strict"]) == 0


@pytest.mark.parametrize("file", slips.SERVICES, ids=lambda file: file.stem)
def test_the_shipped_services_get_no_warning(file):
    assert not warnings_of(file)


DRAWING = """\
{}
def drawn(items): return random.choice(items)
@function
def avatar(name: str) -> str: return drawn(name)
"""


@pytest.mark.parametrize("star", ["", "from bloomish import *"])
def test_a_module_that_the_star_import_has_hidden_is_named(app, star):
    start = DRAWING.format(f"import random\n{star}") + PROGRAM
    file = app(start, stamp("avatar(user)"))
    found = [one for one in warnings_of(file) if "`import random as python_random`" in one]
    lines = [file.read_text().splitlines()[one.span.line - 1] for one in found]
    assert lines == (["def drawn(items): return random.choice(items)"] if star else [])


def test_the_manual_lists_every_code():
    folders = (ROOT / name for name in ("bloomish", "analysis", "runtime"))
    sources = [file for folder in folders for file in folder.rglob("*.py")]
    calls = (re.findall(r'Diagnostic\(\s*"([a-z-]+)"', file.read_text()) for file in sources)
    page = (ROOT / "docs" / "reference" / "warnings.md").read_text()
    assert set(itertools.chain(*calls)) == set(CODES)
    assert set(CODES) == set(re.findall(r"(?m)^\| `([a-z-]+)` \|", page))


@pytest.mark.slow
@pytest.mark.parametrize("kind", slips.KINDS)
def test_seeded_slips_are_valid_python_and_two_kinds_are_never_silent(kind, tmp_path):
    outcomes = [slips.outcome(slip, tmp_path) for slip in slips.sample(kind, 3)]
    assert len(outcomes) == 3
    if kind in ("python_at_import", "condition_on_its_own_line"):
        assert set(outcomes) == {"warning"}


@pytest.mark.slow
def test_most_seeded_slips_are_caught(tmp_path):
    seeded = [slip for kind in slips.KINDS for slip in slips.sample(kind, 8, seed=1)]
    outcomes = [slips.outcome(slip, tmp_path) for slip in seeded]
    assert outcomes.count("silent") < 0.4 * len(outcomes)
