"""Settings of the gunicorn that the tests start. Older versions ignore the settings that they do not know."""

preload_app = True
workers = 4
loglevel = "warning"
graceful_timeout = 5
control_socket_disable = True
