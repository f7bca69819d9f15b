"""Recipes for a column of timestamps, ``at``, in Parquet files and data frames. They need pandas, pyarrow and Polars 1.34.

The readers add the column ``time``, in UTC. They create no ``Timestamp`` objects, so they are much faster than a loop. Nulls
remain nulls. A time has no epoch, so sort by the timestamp instead.
"""

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
from pyarrow import parquet

from flocktime import Clock, Timestamp


def write(frame: pd.DataFrame, path: str) -> None:
    """Write a data frame with ``Timestamp`` objects. The rows are sorted, so that readers can skip row groups."""
    values = list(map(Timestamp.to_bytes, frame["at"].tolist()))  # faster than a loop or Series.map
    table = pa.table({**frame, "at": pa.array(values, pa.binary(16))})
    parquet.write_table(table.sort_by("at"), path)


def read_with_polars(path: str) -> pl.DataFrame:
    """Read a file in timestamp order, with the time of each row."""
    bits = pl.col("at").cast(pl.Binary).bin.reinterpret(dtype=pl.UInt128, endianness="big")
    time = (bits // 2**60 % 2**52).cast(pl.Datetime("us", "UTC"))
    return pl.read_parquet(path).with_columns(time=time).sort(bits)  # faster than sort("at")


def read_with_pandas(path: str) -> pd.DataFrame:
    """Read a file, with the time of each row."""
    frame = pd.read_parquet(path)
    frame["time"] = pd.to_datetime(times_of(pa.table(frame[["at"]])["at"]), utc=True)
    return frame


def times_of(column: pa.ChunkedArray) -> np.ndarray:
    """Return the times of a binary column of an Arrow table."""
    array = column.cast(pa.binary(16)).combine_chunks()  # Polars, pandas and DuckDB write variable-length binary
    words = np.frombuffer(array.buffers()[1], ">u8", 2 * len(array), 16 * array.offset)
    times = ((words[::2] & (2**48 - 1)) << 4 | words[1::2] >> 60).astype("datetime64[us]")
    return np.where(array.is_null(), np.datetime64("NaT", "us"), times)


if __name__ == "__main__":
    first, second, third = Clock().now_many(3)
    payments = pd.DataFrame({"at": [second, third, first], "amount": [5, 9, 7]})
    assert list(payments[payments["at"] < third].sort_values("at")["amount"]) == [7, 5]
    write(payments, "payments.parquet")

    found = pl.scan_parquet("payments.parquet").filter(pl.col("at") >= second.to_bytes()).collect()
    assert list(map(Timestamp.from_bytes, found["at"].to_list())) == [second, third]
    print(read_with_polars("payments.parquet"))
