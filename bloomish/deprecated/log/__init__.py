"""Old modules of `bloomish.programs`, which imports them as its own.

Each file is an alias of one module.  `MODULES` in `bloomish/deprecated/__init__.py` lists them.

- The names under which stores know a protocol: `draws.py`, `failure_detector.py`, `keeper.py`,
  `sealing.py`, `sharding.py`, `streams.py`, `transactions.py`.
- Old names of the log's modules: `images.py`, `log_status.py`, `membership.py`, `ordering.py`,
  `ordering_contract.py`, `turns.py`, `versions.py`.
"""
