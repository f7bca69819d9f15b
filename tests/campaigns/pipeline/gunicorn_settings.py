"""Each worker is forked from a master that has used its writer, and is recycled after a few requests."""

preload_app = True
workers = 2
max_requests = 12
loglevel = "warning"
control_socket_disable = True
