"""A job that follows the sessions of orders into a table. Its argument is a JSON list of the URL, the topic and the config."""

import json
import sys

import flocktime
import flocktime.stream as fs
from flocktime.stream.kafka import results

stream = fs.Stream(time="at", unit="ms", max_delay=2)
sessions = stream.window(fs.Session(5), by="order", lateness=60).agg(steps=fs.collect("step"))

if __name__ == "__main__":
    url, topic, config = json.loads(sys.argv[1])
    print("version", flocktime.__version__, flush=True)
    fs.Table(url, "results").follow(results(sessions, config, topic))
