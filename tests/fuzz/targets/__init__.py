"""The fuzz targets for Python. Each module is one target, and its docstring states what must hold for every input.

A target calls a parser directly, and opens no socket. Its module defines these names:

- ``check(data)`` raises an exception if these bytes break the promise.
- ``seeds()`` yields valid inputs, which it takes from our own samples.
- ``PARSERS`` lists the parser's files within the package, as glob patterns. The report covers their lines.
- ``MAX_LENGTH`` is the greatest length of an input, in bytes.
- ``IS_JSON`` is true if the inputs contain JSON, whose values the fuzzer then also replaces as a whole.
"""

import pkgutil
from importlib import import_module

NAMES = [module.name for module in pkgutil.iter_modules(__path__) if not module.name.startswith("_")]


def load(name):
    return import_module(f"{__name__}.{name}")
