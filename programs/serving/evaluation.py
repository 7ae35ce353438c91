"""One result for each call, from the rows that the rules of its operation derive."""

from bloomish import (
    Any, Key, Max, Program, _, collect, min_, notin, scratch, variables,
)
from bloomish.programs.serving.records import FAILED, OK, REFUSED, RETRY, Result

id_, rank, reason, row, rows, time = variables("id_ rank reason row rows time")


class Evaluation(Program):
    """Compiled rules read `call` and `now`, and derive the five collections below them."""

    call = scratch(id=str, operation=str, arguments=Any)
    clock = scratch(time=Max(float))
    now = scratch(time=float)

    refusal = scratch(id=str, rank=int, reason=str)
    evidence = scratch(id=str, reason=str, row=Any)     # rows of a conflict or of an invariant
    failure = scratch(id=str, reason=str)
    answer = scratch(id=str, rank=int, row=Any)
    write = scratch(id=str, write=Any)                  # only of calls that are answered early

    postponed = scratch(id=str, reason=str)             # it lacks escrow rights
    succeeded = scratch(id=str)
    result = scratch(id=str, result=Result)
    first = scratch(id=Key(str), refusal=(int, str))
    shown = scratch(id=Key(str), rows=Any)
    answered = scratch(id=Key(str), rows=Any)
    failed = scratch(id=Key(str), reason=str)

    now(time) <= clock(time)

    succeeded(id_) <= (
        call(id_, _, _) & notin(refusal(id_, _, _)) & notin(failure(id_, _))
        & notin(postponed(id_, _))
    )
    result(id_, Result(RETRY, reason, ())) <= (
        postponed(id_, reason) & notin(refusal(id_, _, _)) & notin(failure(id_, _))
    )
    answered(id_, collect((rank, row))) <= answer(id_, rank, row)
    result(id_, Result(OK, "", rows)) <= succeeded(id_) & answered(id_, rows)
    result(id_, Result(OK, "", ())) <= succeeded(id_) & notin(answered(id_, _))

    failed(id_, min_(reason)) <= failure(id_, reason)
    result(id_, Result(FAILED, reason, ())) <= failed(id_, reason)

    first(id_, min_((rank, reason))) <= refusal(id_, rank, reason) & notin(failure(id_, _))
    shown(id_, collect(row)) <= first(id_, (_, reason)) & evidence(id_, reason, row)
    result(id_, Result(REFUSED, reason, rows)) <= first(id_, (_, reason)) & shown(id_, rows)
    result(id_, Result(REFUSED, reason, ())) <= first(id_, (_, reason)) & notin(shown(id_, _))
