"""Calls a timer for each row that is due, like a client. This module has no interface."""

from bloomish import Any, _, min_, now, scratch, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.functions import key_of
from bloomish.programs.serving.records import NO_TOKEN, NOT_DUE, OK, Call, Result
from bloomish.programs.serving.scheduled.scans import Scans

key, me, name, result, row = variables("key me name result row")


class TimerRules(Catalog, Replies, Requests, Scans, LogPort):
    # A timer call whose attempt began in the last tick.
    timer_call = scratch(operation=str, row=Any, key=str)
    timer_result = scratch(operation=str, row=Any, key=str, result=Result)  # how such a call ends

    Scans.new_attempt(name, row, key_of((me, now(), name, row))) <= (
        Scans.startable_row(name, row) & Catalog.operation(name, "timer", _) & LogPort.sender(me)
    )
    timer_call(name, row, key) <+ (
        Scans.new_attempt(name, row, key) & Catalog.operation(name, "timer", _)
    )
    Requests.new_request(key, Call(key, name, row, False, False), NO_TOKEN) <= (
        timer_call(name, row, key)
    )

    timer_result(name, row, key, result) <= (
        Replies.ending_request(key, result, _, _) & Scans.open_attempt(name, row, key)
    )
    Replies.internal_request(key) <= timer_result(_, _, key, _)
    Scans.ended_attempt(name, row) <= timer_result(name, row, _, _)
    Scans.last_error(name, min_(result.reason)) <+- (
        timer_result(name, _, _, result) & (result.outcome != OK) & (result.reason != NOT_DUE)
    )
