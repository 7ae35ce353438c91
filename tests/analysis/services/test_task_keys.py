"""`check` warns where the key of a task would be another one after a restore."""

import runpy

import pytest

from bloomish import compile
from bloomish.analysis.services.task_key_warnings import unstable_key_warnings
from bloomish.ir.service_structure import Written

SOURCE = """
from bloomish import *
from bloomish import _
who, at, x, y = variables("who at x y")
def pay(key: str, invoice: str, at: float) -> str:
    return ""
class Bank(Service):
    plans = table(who=Key(str), at=float)
    unpaid = table(invoice=Key(str), at=float, note=str)
    order = operation(who=str)
    bill = timer(who=str, at=float)
    charge = task(pay, invoice=str, at=float)
    bill.due(who, at) <= plans(who, at) & (at <= now())
    charge.due(x, at) <= unpaid(x, at, _) & (at <= now())
    %s
"""


@pytest.mark.parametrize(
    ("rule", "warned"),
    [
        ("unpaid(x, at, '') <+ bill(_, at) & bill.id(x)", ["`invoice` is made of the id of bill"]),
        ("unpaid(y, at, '') <+ bill(_, at) & bill.id(x) & (y == 'a' + x)", ["`invoice` is made"]),
        ("unpaid(who, now(), '') <+ bill(who, _)", ["`at` is made of `now()` of bill"]),
        ("unpaid(x).set(at=now() + 9) <+ charge(x, _, _)", ["`at` is made of `now()` of charge"]),
        ("unpaid(who, at, x) <+ bill(who, at) & bill.id(x)", []),
        ("unpaid(x, now(), '') <+ order(_) & order.id(x)", []),
    ],
)
def test_an_id_or_a_time_of_scheduled_work_in_a_due_row_gets_a_warning(rule, warned, tmp_path):
    (file := tmp_path / "bank.py").write_text(SOURCE % rule)
    service = Written(compile(runpy.run_path(str(file))["Bank"]).program)
    notes = [
        warning.what for warning in unstable_key_warnings(service, service.operations["charge"])
    ]
    assert len(notes) == len(warned) and all(map(str.startswith, notes, warned))
