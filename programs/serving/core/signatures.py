"""Recognises a repeated call after an upgrade has changed the parameters of its operation.

The id of a call is a hash of its key and its named arguments, so it changes with the parameters.
The runtime therefore stores the earlier signature when the version changes. The signature is kept
for as long as ids are remembered.

1. A call with a given id gets these signatures instead of a result. A client that cannot recall
   ends with the error that comes with them.
2. The client *recalls* each id that the call would have had. Only earlier versions have stored such
   ids. So any replica that has the state of this version knows them all.
3. If none is remembered, the client sends the call again, and marks its id as *checked*.
"""

from bloomish import Key, Program, _, collect, notin, now, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.records import (
    CHECKED, FAILED, NOT_REMEMBERED, OTHER_PARAMETERS, RECALL, RETRY, Call, Result,
)

call, clock, id_, name, number, offset, request, result, seconds, text, texts, time = variables(
    "call clock id_ name number offset request result seconds text texts time"
)


class Signatures(Program):
    # --- accepts

    # At this time of the log, an upgrade changed the parameters of an operation. `text` describes
    # the change.
    earlier_signature = table(
        operation=Key(str), number=Key(int), time=float, text=str, durable=True
    )


class SignatureRules(Answers, Clocks, Requests, Rounds, Signatures, LogPort):
    BASE = (Signatures.earlier_signature,)

    Signatures.earlier_signature(name, number, time, text) <- (
        Signatures.earlier_signature(name, number, time, text) & Rounds.round_time(clock)
        & Answers.lifetime(True, seconds) & (time + seconds <= clock)
    )
    Answers.sweep_wish(True) <= (
        LogPort.beat(_) & Signatures.earlier_signature(time=time) & Answers.lifetime(True, seconds)
        & Clocks.clock_correction(offset) & (time + seconds <= now() + offset)
    )

    # A new request whose caller gave an idempotency key.
    keyed_request = scratch(request=str, call=Call)
    # The same as `keyed_request`, but empty while the log at this replica is halted.
    usable_request = scratch(request=str, call=Call)
    recalled_id = scratch(request=str, id=str)  # a request that only looks up the result of this id
    signature_list = scratch(operation=str, texts=tuple)    # pairs of number and text

    keyed_request(request, call) <= Requests.new_request(request, call, _) & (call.given == True)
    Requests.stopped_request(request, Result(RETRY, "this replica lacks the state", ())) <= (
        keyed_request(request, _) & LogPort.halt(_)
    )
    usable_request(request, call) <= keyed_request(request, call) & notin(LogPort.halt(_))

    recalled_id(request, call.id.removesuffix(RECALL)) <= (
        usable_request(request, call) & call.id.endswith(RECALL)
    )
    Requests.stopped_request(request, result) <= (
        recalled_id(request, id_) & Answers.stored_answer(id_, result, _, _, _)
    )
    Requests.stopped_request(request, Result(RETRY, NOT_REMEMBERED, ())) <= (
        recalled_id(request, id_) & notin(Answers.stored_answer(id=id_))
    )
    Requests.renamed_request(
        request, Call(id_, call.operation, call.arguments, True, call.retry)
    ) <= (
        usable_request(request, call) & call.id.endswith(CHECKED)
        & (id_ == call.id.removesuffix(CHECKED))
    )

    signature_list(name, collect((number, text))) <= (
        Signatures.earlier_signature(name, number, _, text)
    )
    Requests.stopped_request(request, Result(FAILED, OTHER_PARAMETERS, texts)) <= (
        usable_request(request, call) & signature_list(call.operation, texts)
        & notin(recalled_id(request, _)) & notin(Requests.renamed_request(request, _))
    )
