import assert from "node:assert/strict";
import { test } from "node:test";

import { fields, hex, stamp, text } from "../../python/flocktime/web/flocktime.js";
import { vectors } from "./support.js";

test("a timestamp has the same forms as in Python and Rust", (t) => {
  const rows = vectors("timestamps");
  for (const row of rows) {
    const all = { epoch: +row.epoch, physicalUs: +row.physical_us, logical: +row.logical, node: +row.node };
    assert.equal(stamp(all), row.str, row.name);
    for (const form of [row.str, row.hex]) {
      assert.deepEqual(fields(form), all, row.name);
      assert.deepEqual([stamp(form), text(form), hex(form)], [row.str, row.str, row.hex], row.name);
    }
  }
  t.diagnostic(`${rows.length} timestamps`);
});

test("timestamps sort as strings", () => {
  const ascending = vectors("ordering").map((row) => text(row.hex));
  assert.deepEqual([...ascending].reverse().sort(), ascending);
});

test("everything else is refused", (t) => {
  const decoders = {
    new: (input) => {
      const [physicalUs, logical, node, epoch] = input.split(",").map(Number);
      return stamp({ physicalUs, logical, node, epoch });
    },
    from_hex: fields,
    from_str: stamp,
  };
  const rows = vectors("invalid").filter((row) => row.decoder in decoders);
  for (const row of rows) {
    assert.throws(() => decoders[row.decoder](row.input), { name: "InvalidTimestamp" }, row.name);
  }
  for (const value of [undefined, null, 7, ["0".repeat(32)], {}]) assert.throws(() => fields(value), { name: "InvalidTimestamp" });
  t.diagnostic(`${rows.length} refusals`);
});
