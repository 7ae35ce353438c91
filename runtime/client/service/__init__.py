"""What a service needs beside its rules: the client's side of a call, and the runner of tasks."""
