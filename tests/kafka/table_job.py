"""A job that stores the path of each order in a SQLite table. Its argument is ``Settings`` as JSON."""

import json
import sys

import flocktime.stream as fs
from flocktime.stream.kafka import results

stream = fs.Stream(time="flocktime", max_delay=2).filter(lambda event: "order" in event)
paths = stream.window(fs.Session(5), by="order", lateness=300, late=fs.Every(1)).agg(steps=fs.collect("step"))

if __name__ == "__main__":
    settings = json.loads(sys.argv[1])
    source = results(paths, settings["config"], settings["topic"])
    with fs.Table(settings["database"], "paths", run=source) as table:
        for result in source:
            table.write(result)
