import { expect, test } from "bun:test";
import fc from "fast-check";
import { testSeed } from "../../test/support/seed.ts";
import { UPLOAD_MERGE_GAP_BYTES, UPLOAD_SLICE_BYTES, planUploadSlices } from "./slices.ts";

test("merges nearby ranges into one request, and splits a long range into several", () => {
  const far = 30 + 2 * UPLOAD_MERGE_GAP_BYTES + 1;
  expect(
    planUploadSlices([
      [far, UPLOAD_SLICE_BYTES + 1],
      [0, 10],
      [10 + UPLOAD_MERGE_GAP_BYTES, 20],
    ]),
  ).toEqual([
    [0, 30 + UPLOAD_MERGE_GAP_BYTES],
    [far, UPLOAD_SLICE_BYTES],
    [far + UPLOAD_SLICE_BYTES, 1],
  ]);
});

test("sends every missing byte exactly once, and no request exceeds the size limit", () => {
  const range = fc.tuple(fc.nat(8 * UPLOAD_SLICE_BYTES), fc.integer({ min: 1, max: 2 * UPLOAD_SLICE_BYTES }));
  const property = fc.property(fc.array(range), (missing) => {
    const slices = planUploadSlices(missing);
    expect(slices.filter(([, length]) => length < 1 || length > UPLOAD_SLICE_BYTES)).toEqual([]);
    for (const [start, length] of missing) {
      const shares = slices.map(([at, size]) => Math.max(0, Math.min(at + size, start + length) - Math.max(at, start)));
      expect(shares.reduce((sum, share) => sum + share, 0)).toBe(length);
    }
  });
  fc.assert(property, { seed: testSeed(1) });
});
