"""Replaces one value in JSON text. Changes of single bytes alone would rarely keep the text valid."""

import re


def _nested(opening, innermost, closing):
    return [opening * depth + innermost + closing * depth for depth in (95, 600, 1400)]


#: Values at the edges of their types and ranges.
EDGES = [
    *("null", "true", "false", "[]", "{}", "[null]", "[[]]", '[1,"a"]', '{"a":null}', '{"":{}}'),
    *("0", "-1", "-0.0", "1.5", "1e18", "1e308", "-1e308", "1e999", "5e-324", "NaN", "Infinity", "-Infinity"),
    *(str(number) for number in (2**31, 2**63 - 1, 2**63, -(2**63) - 1, 2**64)),
    *("9" * digits for digits in (30, 400, 4301)),
    *('""', '"x"', '"-1"', '"NaN"', '"sNaN"', '"inf"', '"1e999999"', '"1e-999999"', '"' + "9" * 4301 + '"'),
    *(r'"\u0000"', r'"\ud83d"', r'"\u0661\u00b2"'),
    *('"0001-01-01T00:00:00+23:59"', '"9999-12-31T23:59:59-23:59"', '"1969-12-31T23:59:59Z"'),
    '"00000_1970-01-01T00:00:00.000000Z_0000_000000000000"',
    '"65535_2112-09-17T23:53:47.370495Z_4095_ffffffffffff"',
    *_nested("[", "", "]"),
    *_nested('{"a":', "1", "}"),
]
#: A string that is no key, a number, or a constant.
_SCALAR = re.compile(rb'"(?:[^"\\\n]|\\.)*"\s*:|("(?:[^"\\\n]|\\.)*"|-?\d[\d.eE+-]*|true|false|null)')
#: An array or an object that contains no other.
_INNERMOST = re.compile(rb"\[[^\[\]{}]*\]|\{[^\[\]{}]*\}")


def with_another_value(data, rng):
    """Replace a value with one of ``EDGES``, or with another value of the text. Return ``None`` if the text has no value."""
    places = [match.span() for match in _SCALAR.finditer(data) if match[1]]
    places += [match.span() for match in _INNERMOST.finditer(data)]
    if not places:
        return None
    start, end = rng.choice(places)
    value = rng.choice(EDGES).encode()
    if rng.random() < 0.2:
        value = data[slice(*rng.choice(places))]
    return data[:start] + value + data[end:]
