"""What an operator does to a cluster: start, export, feed, edit, back up and restore it."""
