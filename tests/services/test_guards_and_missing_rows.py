"""`every_call` and `or_refuse`, and the notes of `check` where they may be missing."""

import asyncio
import json
import re
import textwrap

import pytest

from bloomish import ProgramError, Refused, asgi, check
from bloomish.analysis.services.omission_notes import omission_notes
from bloomish.cli.main import run
from bloomish.ir.json import to_json
from bloomish.ir.migrations import service_rules_digest
from bloomish.ir.service_structure import Written
from bloomish.notation.lint import class_warnings
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from tests.pages import ROOT
from tests.runtime.web.api.test_asgi import request
from tests.services.random_services import loaded, machine_of
from tests.services.test_history import bank_of
from tests.services.test_rollbacks import ask

HEAD = """\
from bloomish import *
from bloomish import every_call

j, k, ks, m, n, u = variables("j k ks m n u")


class Base(Service):
    t = table(k=Key(int), n=int, owner=str)
    t <= [(1, 5, "ada"), (2, 0, "bo")]
    extra = table(k=Key(int), n=int)
    admins = table(user=str).stale(seconds=10)
    admins <= [("root",)]
"""
ADMINS_ONLY = '.refuse("forbidden", status=403) <= notin(admins(caller()))'


def source(rules, below=""):
    return HEAD + textwrap.indent(textwrap.dedent(rules), "    ") + "\n" + textwrap.dedent(below)


def outcome(cls, name, *args, by="ada"):
    """Return the reason and the status of a refusal, or else the keys and numbers of `t`."""
    machine = machine_of(cls)
    has_caller = Written(cls.ir).operations[name].has_caller
    done = machine.run(machine.first, MachineCall(name, (*args, *[by] * has_caller)))
    if done.reason:
        return done.reason, done.status
    return {key: number for key, number, _ in machine.view(done.state, "t")}


def notes(cls):
    found = omission_notes(Written(cls.ir))
    return [(note.code, name) for name, note in found]


UNCHANGED, FORBIDDEN, MISSING = {1: 5, 2: 0}, ("forbidden", 403), ("no such row in t", 409)
FAMILY = source(
    f"""
    early = operation(k=int)
    early.refuse("mine") <= early(k) & (k == 9)
    t(k).or_refuse() <- early(k)
    public = query().returns(k=int)
    public.answer(k) <= t(k=k)
    guard = every_call(but=public)
    guard{ADMINS_ONLY}
    later = query().returns(k=int)
    later.answer(k) <= t(k=k)
    tidy = timer(k=int)
    tidy.due(k) <= extra(k=k)
    extra(k) <- tidy(k)
    inner = use()
    inner.ping = query()
    """,
    """
    class Other(Service):
        mixed_in = query()

    class Opened(Base):
        own = query()
        Base.guard.exempt(own, Base.later)

    class Child(Other, Base):
        own = query()
    """,
)


@pytest.mark.parametrize(
    ("cls", "guarded", "open_"),
    [
        ("Base", "later inner.ping", "public"),
        ("Child", "later own mixed_in", "public"),
        ("Opened", "inner.ping", "public later own"),
    ],
)
def test_a_guard_holds_for_each_call_that_it_does_not_name(cls, guarded, open_):
    service = loaded(FAMILY, cls)
    for name in guarded.split():
        assert outcome(service, name) == FORBIDDEN
        assert outcome(service, name, by="") == ("no caller", 409)
        assert outcome(service, name, by="root") == UNCHANGED
    assert all(outcome(service, name, by="") == UNCHANGED for name in open_.split())
    assert not Written(service.ir).operations["tidy"].has_caller
    assert notes(service) == []
    assert "exempt" not in to_json(service.ir, spans=False)


def test_a_subclass_is_told_how_to_name_an_inherited_guard():
    with pytest.raises(ProgramError, match=r"write `Base\.guard`"):
        loaded(FAMILY.replace("Base.guard.exempt", "guard.exempt"), "Opened")


def test_a_guard_comes_first_and_a_missing_row_last():
    service = loaded(FAMILY, "Base")
    assert outcome(service, "early", 9) == FORBIDDEN
    assert outcome(service, "early", 9, by="root") == ("mine", 409)
    assert outcome(service, "early", 8, by="root") == MISSING


def test_a_guard_reads_a_parameter_wherever_it_stands_and_a_scratch_of_the_caller():
    rules = """
        owned = scratch(k=int)
        owned(k) <= t(k=k, owner=caller())
        guard = every_call()
        guard.refuse("not yours") <= guard(k=k) & notin(owned(k))
        every_call().refuse("closed") <= extra(k=k, n=n) & (n > 0)
        first = operation(k=int, n=int)
        second = operation(n=int, k=int)
        t(k).set(n=n) <+ first(k, n)
        t(k).set(n=n) <+ second(n, k)
    """
    service = loaded(source(rules), "Base")
    assert outcome(service, "first", 1, 2) == outcome(service, "second", 2, 1) == {1: 2, 2: 0}
    assert outcome(service, "first", 2, 1) == outcome(service, "second", 1, 2) == ("not yours", 409)
    assert not class_warnings(service)


SET = "t(k).set(n=n + 1).or_refuse() <+ "
DROP = "t(k).or_refuse() <- "


@pytest.mark.parametrize(
    ("rule", "results"),
    [
        (SET + "f(k) & t(k=k, n=n)", {1: {1: 6, 2: 0}, 3: MISSING}),
        ("t(k).or_refuse().set(n=n + 1) <+ f(k) & t(k=k, n=n)", {3: MISSING}),
        (SET + "f(k) & t(k=k, n=n) & (n > 0)", {2: UNCHANGED, 3: MISSING}),
        (SET + "f(k) & t(k=k, n=n) & extra(k, m)", {1: UNCHANGED, 3: MISSING}),
        (SET + "f(k) & t(k=k, n=n) & (k != 3)", {3: UNCHANGED, 4: MISSING}),
        (SET + "f(k) & t(k, n, caller())", {1: {1: 6, 2: 0}, 2: MISSING}),
        (SET + "f(j) & (k == j - 1) & t(k=k, n=n)", {3: {1: 5, 2: 1}, 1: MISSING}),
        (SET + "f(j) & each(k, (1, j)) & t(k=k, n=n)", {2: {1: 6, 2: 1}, 3: MISSING}),
        (
            't(k).set(n=7).or_refuse("gone", status=404) <+ f(k)',
            {1: {1: 7, 2: 0}, 3: ("gone", 404)},
        ),
        ("t(k).set(n=count()).or_refuse() <+ f(k) & or_zero(extra(k, _))", {3: MISSING}),
        (DROP + "f(k)", {1: {2: 0}, 3: MISSING}),
        ("t(k, _, caller()).or_refuse() <- f(k)", {1: {2: 0}, 2: MISSING}),
        (DROP + "f(n) & t(k=k, n=n)", {5: {2: 0}, 1: MISSING}),
        ("s = scratch(k=int); s(k + 1) <= f(k); " + DROP + "s(k)", {0: {2: 0}, 2: MISSING}),
        (
            "g = operation(k=int); s = scratch(k=int); s(k) <= f(k); s(k) <= g(k); "
            + DROP
            + "s(k)",
            {1: {2: 0}, 3: MISSING},
        ),
        ("t(k).set(n=n + 1) <+ f(k) & t(k=k, n=n)", {3: UNCHANGED}),
        ("t(k) <- f(k)", {3: UNCHANGED}),
    ],
)
def test_what_a_call_does_without_its_row(rule, results):
    service = loaded(source(f"f = operation(k=int)\n{rule}"), "Base")
    assert {key: outcome(service, "f", key) for key in results} == results
    assert "if_missing" not in to_json(service.ir)


@pytest.mark.parametrize(
    ("rule", "code"),
    [
        ("every_call(f)", "SRV25"),
        ("every_call(but=t)", "SRV25"),
        ("every_call(but=('f',))", "SRV25"),
        ("w = timer(k=int); every_call(but=w)", "SRV25"),
        ("g = every_call(); g.refuse('no') <= g(k) & (k < 0)", "SRV25"),
        ("g = every_call(); g.refuse('no') <= g(n=n) & (n < 0)", "SRV25"),
        ("g = every_call(); g.refuse('no') <= g(k=k) & (k == 'a')", "TYP"),
        ("g = every_call(); t(k) <- g(k=k)", "SRV25"),
        ("g = every_call(); t(k) <- f(k) & g.refuse('no')", "SRV25"),
        ("every_call().refuse('no') <+ admins(caller())", "SRV14"),
        ("every_call().refuse('no', status=200) <= admins(caller())", "SRV24"),
        ("every_call().refuse('no')", "RUL03"),
        ("t(k, 1, 'a').or_refuse() <+- f(k)", "SRV26"),
        ("t(k) <- f(k) & t(k=k).or_refuse()", "SRV26"),
        ("t(k).or_refuse(404) <- f(k)", "SRV26"),
        ("t(k).or_refuse(status=500) <- f(k)", "SRV24"),
        (DROP + "f(j) & extra(j, k)", "SRV26"),
        (DROP + "f(j) & t(k=k, n=n) & (n < j)", "SRV26"),
        ("s = scratch(k=int); s(k) <= f(k) & t(k=k); " + DROP + "s(k)", "SRV26"),
    ],
)
def test_a_mistake_is_an_error(rule, code):
    with pytest.raises(ProgramError) as mistake:
        loaded(source(f"f = operation(k=int)\n{rule}"), "Base")
    assert mistake.value.code.startswith(code)


@pytest.mark.parametrize("rule", [DROP + "f(k)", "every_call().refuse('no') <= f(1)"])
def test_a_program_has_no_refusals(rule):
    text = source(f"f = input(k=int)\n{rule}").replace("(Service)", "(Program)")
    with pytest.raises(ProgramError, match="belongs in a service"):
        loaded(text.replace(".stale(seconds=10)", ""), "Base")


LOOKUP = "t(k).set(n=n + 1) <+ f(k, _) & t(k=k, n=n)"
FOUND = "s = scratch(k=int, n=int); s(j, n) <= f(j, _) & t(k=j, n=n); t(k).set(n=n) <+ s(k, n)"


@pytest.mark.parametrize(
    ("rules", "is_noted"),
    [
        (LOOKUP, True),
        (FOUND, True),
        (FOUND + "; f.refuse('no') <= notin(s(_, _))", False),
        (FOUND + "; f.refuse('no') <= f(k, _) & notin(t(k=k))", False),
        ("t(k) <- f(k, _)", True),
        ("t(k) <- f(n, m) & each(k, (n, m))", True),
        ("v = scratch(k=int); v(k) <= t(k=k); t(k).set(n=1) <+ f(k, _) & v(k)", True),
        (LOOKUP + "; f.refuse('no') <= f(k, _) & t(k=k, n=0)", True),
        (LOOKUP + "; f.refuse('no') <= f(_, k) & notin(t(k=k))", True),
        (LOOKUP + "; t(k).set(owner='x') <+ f(k, _) & t(k=k)", True),
        (LOOKUP + "; f.refuse('no') <= f(j, _) & notin(t(k=j))", False),
        (LOOKUP + "; t(k, 1, 'x') <+ f(k, _) & notin(t(k=k))", False),
        (LOOKUP + "; t(k).set(owner='x') <+ f(k, _)", False),
        (LOOKUP + "  # bloomish: ignore[missing-row]", False),
        (
            LOOKUP
            + "; v = scratch(k=int); v(k) <= t(k=k); f.refuse('no') <= f(k, _) & notin(v(k))",
            False,
        ),
        (SET + "f(k, _) & t(k=k, n=n)", False),
        (DROP + "f(n, m) & each(k, (n, m))", False),
        ("t(k).set(n=n) <+ f(k, n)", False),
        ("t(k).set(n=n) <+ f(k, j) & t(k=j, n=n)", False),
        ("t(k) <- f(n, _) & t(k=k, n=n)", False),
        ("of_t = reference(extra, 'k', to=t, cascade=True); " + DROP + "f(k, _)", False),
    ],
)
def test_the_note_on_a_missing_row(rules, is_noted):
    found = notes(loaded(source(f"f = operation(k=int, j=int)\n{rules}"), "Base"))
    assert set(found) == ({("missing-row", "f")} if is_noted else set())


GUARDED = f"f = operation(k=int)\nf{ADMINS_ONLY}\nextra(k, 0) <+ f(k)\n"
PROMOTE = "g = operation(user=str); admins(u) <+ g(u)"


@pytest.mark.parametrize(
    ("rules", "is_noted"),
    [
        (GUARDED + PROMOTE, True),
        (GUARDED + PROMOTE + "; g.refuse('empty') <= g('')", True),
        (GUARDED + PROMOTE + "; t(9, 9, caller()) <+ g(_)", True),
        (GUARDED + "g = operation(); admins(caller()) <+ g()", True),
        (GUARDED + "g = query().returns(k=int); g.answer(k) <= t(k=k)", True),
        (GUARDED + PROMOTE + "; every_call(but=g).refuse('closed') <= extra(0, 0)", True),
        (GUARDED + "g = query().returns(k=int); g.answer(k) <= t(k=k, owner=caller())", False),
        (GUARDED + PROMOTE + "  # bloomish: ignore[open-call]", False),
        (GUARDED + PROMOTE + "; every_call(but=g)" + ADMINS_ONLY, False),
        (
            GUARDED + PROMOTE + "; me = scratch(u=str); me(u) <= admins(u) & (u == caller())"
            "; g.refuse('no') <= notin(me(_))",
            False,
        ),
        ("f = operation(k=int); t(k, 0, caller()) <+ f(k)\n" + PROMOTE, False),
    ],
)
def test_the_note_on_an_open_call(rules, is_noted):
    assert notes(loaded(source(rules), "Base")) == [("open-call", "g")] * is_noted


NO_GUESTS = """\
staff = table(user=Key(str), role=str); staff <= [("bo", "guest")]
g = operation(k=int); extra(k, 0) <+ g(k)
g.refuse("forbidden") <= g(_) & staff(caller(), "guest")
"""
OWNED = "f = operation(k=int); t(k, 0, caller()) <+ f(k); q = query().returns(k=int); "
KNOWN = 'every_call().refuse("unknown") <= notin(t(k=size(caller())))\n'


@pytest.mark.parametrize(
    ("rules", "found"),
    [
        (KNOWN + GUARDED + PROMOTE, [("open-call", "g")]),
        (KNOWN + GUARDED + PROMOTE + f"; g{ADMINS_ONLY}", []),
        (KNOWN + PROMOTE, []),
        (f"{GUARDED}every_call(but=f){ADMINS_ONLY}\n{PROMOTE}", []),
        (NO_GUESTS, [("open-call", "g")]),
        (f"{NO_GUESTS}every_call(){ADMINS_ONLY}", []),
        (NO_GUESTS.replace('caller(), "guest"', "caller(), _"), []),
        (f"{OWNED}q.answer(k) <= t(k=k, owner=u)", [("any-user", "q")]),
        (f"{OWNED}q.answer(k) <= t(k=k, owner=caller())", []),
        (GUARDED + 'f.refuse("own") <= f(_) & admins("caller")', [("quoted-word", "f")]),
        ('g = operation(user=str); admins(u) <+ g(u) & (u != "None")', [("quoted-word", "g")]),
        ('g = operation(user=str); admins("caller") <+ g(u) & (u != "none")', []),
    ],
)
def test_the_notes_on_a_general_guard_and_on_quoted_words(rules, found):
    assert notes(loaded(source(rules), "Base")) == found


NOTED = source(GUARDED + PROMOTE + "\nh = operation(k=int)\nt(k) <- h(k)")


@pytest.mark.slow
def test_check_knows_which_calls_a_guard_names(tmp_path, capsys):
    (file := tmp_path / "named_service.py").write_text(
        f"{NOTED}    every_call(but=h){ADMINS_ONLY}\n"
    )
    assert run(["check", str(file), "--strict"]) == 0
    printed = capsys.readouterr().out
    assert "missing-row" in printed and "anybody may call" not in printed


def test_check_prints_the_warning_that_explains_an_error(tmp_path, capsys):
    rules = """
    names = table(k=Key(int), name=str | None); names <= [(1, None)]
    q = query().returns(name=str)
    q.answer(when(u is None, "-", u)) <= names(_, u)
    """
    (file := tmp_path / "unloadable_service.py").write_text(source(rules))
    assert run(["check", str(file)]) == 2
    printed = capsys.readouterr().err
    assert "TYP18" in printed and "`(u == None)`" in printed


@pytest.mark.slow
def test_every_report_has_the_notes_and_none_fails(tmp_path, capsys):
    (file := tmp_path / "noted_service.py").write_text(NOTED)

    def printed(*options):
        assert run(["check", str(file), "--strict", *options]) == 0
        return capsys.readouterr().out

    short = " ".join(printed().split())
    assert "anybody may call `g`" in short and "likewise `h`" in short and "or_refuse" in short
    assert "ignore[missing-row]" in printed("--why", "h")
    results = json.loads(printed("--format", "sarif"))["runs"][0]["results"]
    levels = {result["ruleId"]: result["level"] for result in results}
    assert levels["open-call"] == levels["missing-row"] == "note"
    assert "lacks the row" in printed("--format", "json")
    assert not check(str(file)).warnings


@pytest.mark.slow
def test_the_api_answers_with_their_statuses_and_describes_them(tmp_path):
    rules = """
        f = operation(k=int)
        every_call().refuse("closed", status=423) <= notin(extra(0, 0)) & notin(t(k=2))
        t(k).or_refuse("unknown", status=404) <- f(k)
    """
    (file := tmp_path / "refusing_service.py").write_text(source(rules))

    async def call():
        app = asgi(f"{file}:Base", timeout=60)
        async with app.lifespan():
            calls = [await request(app, "/f", {"k": key}) for key in (1, 1, 2, 1)]
            return calls, await request(app, "/openapi.json")

    calls, description = asyncio.run(call())
    assert [response.status for response in calls] == [200, 404, 200, 423]
    responses = json.loads(description.text)["paths"]["/f"]["post"]["responses"]
    assert '"unknown"' in responses["404"]["description"]
    assert '"closed"' in responses["423"]["description"]


PLAIN = """
from bloomish import *
from bloomish import every_call
ref = variables("ref")
class Bank(Service):
    paid = table(ref=Key(str), cents=int)
    paid <= [("tea", 1), ("jam", 2)]
    undo = operation(ref=str)
    paid(ref) <- undo(ref)
"""
STRICT = PLAIN.replace("paid(ref) <-", "paid(ref).or_refuse() <-")
CLOSED = STRICT + '    every_call().refuse("closed") <= paid(ref="jam")\n'


@pytest.mark.slow
def test_both_come_and_go_with_an_upgrade(tmp_path):
    assert (
        len({service_rules_digest(loaded(one, "Bank").ir) for one in (PLAIN, STRICT, CLOSED)}) == 3
    )
    with bank_of(tmp_path, PLAIN) as bank:
        ask(bank, "undo", "tea")
        for text, reason in ((STRICT, "no such row in paid"), (CLOSED, "closed")):
            bank.install(text)
            with pytest.raises(Refused, match=reason):
                ask(bank, "undo", "tea")
        bank.install(PLAIN)
        ask(bank, "undo", "tea")


def guide():
    blocks = re.findall(
        r"(?ms)^# library\.py(.*?)\n(.*?)(?=^```|^# library)",
        (ROOT / "docs/tutorial/service.md").read_text(),
    )
    first = blocks[0][1].partition("cluster = ")[0]
    above, inside = (
        "".join(text for how, text in blocks if word in how) for word in ("above", " to ")
    )
    return first.replace("class Library", f"{above}class Library") + inside, "Library"


def template():
    text = (ROOT / "bloomish/cli/new/template/NAME.py.txt").read_text()
    return "from bloomish import Default\n" + text.replace("{{Name}}", "Seats"), "Seats"


@pytest.mark.slow
@pytest.mark.parametrize("example", [guide, template])
def test_our_first_examples_have_no_note_and_take_a_new_column(example):
    text, name = example()
    assert notes(loaded(text, name)) == []
    wider, count = re.subn(
        r"(?m)(= table\(.*?)\)(\.stale\(.*)?$", r"\1, added=Default(int, 0))\2", text
    )
    assert count >= 4 and not class_warnings(loaded(wider, name))
