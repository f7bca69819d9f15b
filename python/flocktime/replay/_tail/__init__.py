"""Which service do its callers wait for? ``calls`` finds the calls in traces, and ``cost`` what slow ones cost."""
