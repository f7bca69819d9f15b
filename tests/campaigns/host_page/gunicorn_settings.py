"""Settings of gunicorn: threads and keep-alive connections. Older versions ignore settings that they do not know."""

workers = 4
worker_class = "gthread"
threads = 4
keepalive = 60
loglevel = "warning"
graceful_timeout = 5
control_socket_disable = True
