"""The client's side of a call to a service, and the runner of a service's tasks."""
