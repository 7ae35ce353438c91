"""The protocol that replicates a service. `docs/explanation/serving.md` follows calls through it.

All calls end in one log. An ordered call is answered after the log has run it. A free call is
answered at once, and its writes join the log later. The compiler takes the modules that a service
needs, and adds the rules that run its operations.

| folder or file | what it has |
|---|---|
| `core/` | the modules of every service: requests, ordered calls, queries |
| `free/` | free calls, and escrow |
| `scheduled/` | timers and tasks |
| `partitions/` | groups of replicas, and commits across them |
| `assembly.py` | which modules make up which feature |
| `records.py`, `functions.py` | the calls, commands and tokens; the Python functions of the rules |
| `names.py` | how a collection keeps the name that disks and other nodes know |

A module is a file with two classes. The first class is its *interface*, and has no rules. Other
modules may read the collections that it *provides*, and may also derive those that it *accepts*.
The second class has the rules and the private collections. It inherits the interfaces that it uses,
and never the rules of another module. `programs/log/port.py` is the interface of the log.

The *base* is the state that depends only on the log. Each module lists its tables of the base in
`BASE`, and snapshots carry these tables. A rule for the base reads only the base and the commands
of a round. A *beat* is a timer event, which every replica gets ten times a second.

Source: Burckhardt, Leijen, Protzenko, Faehndrich, "Global Sequence Protocol" (ECOOP 2015).
"""

from bloomish.deprecated import serving as _moved

__path__ += _moved.__path__
