"""What `bloomish load` and `bloomish exec` share."""

import click

from bloomish.cli.advice import given_option
from bloomish.cli.timeout_options import stretch_node_timeouts
from bloomish.programs.serving.records import EDIT
from bloomish.runtime.client.errors import OutcomeUnknown, RequestFailed
from bloomish.runtime.client.service.call_results import Failed
from bloomish.runtime.client.service.service_caller import LONGEST

TIMEOUT_OPTION = click.option(
    "--timeout",
    type=click.FloatRange(1, LONGEST),
    default=20,
    show_default=True,
    callback=stretch_node_timeouts,
    metavar="SECONDS",
    help="Give up if the log has not taken a change within this time.",
)


def edit_failure_text(fault: RequestFailed) -> str:
    """Return why an edit got no answer from the log, or why it has failed."""
    text = str(fault).replace(f"{EDIT}: ", "")
    if isinstance(fault, OutcomeUnknown):
        text = f"the last change may or may not take effect: {text}"
    if fault.fix or isinstance(fault, Failed):
        return text
    status = f"bloomish status{given_option('--cluster')}"
    return f"{text}\n  help: see `{status}`; start or remove a member that is away"
