"""The old home of `bloomish.connect`, and the old names of its classes."""

from bloomish.deprecated import warn
from bloomish.runtime.client.client import Change, Watch, connect
from bloomish.runtime.client.client import CollectionInfo as Declared
from bloomish.runtime.client.client import NodeUnavailable as NodeGone
from bloomish.runtime.client.client import RejectedRow as Aside
from bloomish.runtime.client.client import RemoteNode as Node
from bloomish.runtime.client.client import RequestFailed as HostFault
from bloomish.runtime.client.client import RowsRejected as RowsSetAside

__all__ = [
    "Aside",
    "Change",
    "Declared",
    "HostFault",
    "Node",
    "NodeGone",
    "RowsSetAside",
    "Watch",
    "connect",
]

warn(
    "`bloomish.runtime.host`",
    "use `bloomish.connect`. `bloomish` also has `RemoteNode` (was `Node`), `RequestFailed` "
    "(`HostFault`), `NodeUnavailable` (`NodeGone`) and `RowsRejected` (`RowsSetAside`)",
)
