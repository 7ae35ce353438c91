"""Answers the clients of a node.  `requests.py` has the verbs that they can send."""
