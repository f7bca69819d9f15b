"""What the readers of logs and of traces share."""
