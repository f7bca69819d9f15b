"""Columns of strings that may or may not be numbers."""

from __future__ import annotations

import flocktime.stream as fs

QUERY = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(least=fs.min("value"), most=fs.max("value"))

VERSIONS = ["3.2.1", "v3.2", "3.2-beta", "3.2b", "3.2rc1", "3.x", "3.2.1+build.5", "3.2~rc1", "3.2.1 beta", "3.2 (42)"]
VERSIONS += ["3.2 beta", "3.2.dev", "3.2+local", "3.2-beta.1", "3.2.x"]
POSTCODES = ["SW1A 1AA", "K1A 0B1", "1012 AB", "114 55", "00-950", "94105-1804", "D-10115"]
DATES = ["2026-03-01", "2026/03", "1.3.2026", "1 Mar 2026", "Q1 2026", "2026-03-01 10:30", "10:30"]
HOUSE_NUMBERS = ["12b", "12/3", "12/B", "12-14", "12 Apt 3"]
TEXT = [
    *(["3.0", "3.10", "3.2", each] for each in VERSIONS),
    *(["01067", "75001", "9000", each] for each in POSTCODES),
    *(["2024", "2025", each] for each in DATES),
    *(["9", "10", each] for each in HOUSE_NUMBERS),
    *(["0", "0", each] for each in ("10.0.0.1", "10.0.0.1:80", "fe80::1")),
    ["3.0", "3.1", "3.2", "dev", "latest", "v3.3"],
]
MARKERS = ["ERR", "Err:502", "error 503", "E42: no signal", "#DIV/0!", "<0.1", "9,5", "1.234,5", "5 bar", "9.5 V", "5%"]
MARKERS += ["12.5kg", "9.5V", "100+", "1.5MB/s"]
#: The numbers 9 and 10, each time with one faulty cell.
NUMBERS = [
    *(["9", "10", each] for each in MARKERS),
    *(["9.0", "10.0", each] for each in (*MARKERS, "E42", "0x80004005", "1-May")),
]


def statement(values: list[str]) -> str:
    """The query as SQL, on a text column with these values."""
    records = " UNION ALL ".join(f"SELECT 1 AS at, CAST('{value}' AS TEXT) AS value" for value in values)
    return f"WITH records AS ({records}) {QUERY.sql()}"
