"""Old names from what is now `partitions/contacts.py`."""

from bloomish.deprecated.serving.groups.replica import Partitioned as Contacts

__all__ = ["Contacts"]
