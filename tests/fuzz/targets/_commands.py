"""Runs a command in this process, on a file that contains the fuzzer's input."""

import copy
import io
import os
import tempfile
from contextlib import redirect_stderr, redirect_stdout
from functools import cache
from pathlib import Path
from typing import NamedTuple

from flocktime.cli._shared.console import CommandError
from flocktime.cli.main import _parse
from tests.stamps import NOW_US

_FOLDER = tempfile.TemporaryDirectory()
FILE = Path(_FOLDER.name, "input")
_parsed = cache(_parse)


class Result(NamedTuple):
    code: int
    output: bytes
    errors: bytes


def write(data):
    """Replace the content of ``FILE``. Its modification time is fixed, because ``merge`` takes missing years from it."""
    FILE.write_bytes(data)
    os.utime(FILE, ns=(NOW_US * 1000, NOW_US * 1000))


def run(*arguments):
    """Run a command on ``FILE``. An exception that the user would see as a traceback is not caught."""
    options = copy.deepcopy(_parsed((*arguments, str(FILE))))
    output, errors = (io.TextIOWrapper(io.BytesIO(), "utf-8", "backslashreplace", write_through=True) for _ in range(2))
    with redirect_stdout(output), redirect_stderr(errors):
        try:
            code = options.run(options)
        except CommandError as error:
            code = error.code
            print(error, file=errors)
    return Result(code, output.buffer.getvalue(), errors.buffer.getvalue())
