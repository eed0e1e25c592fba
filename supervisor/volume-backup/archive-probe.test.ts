import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { StreamError } from "../../lib/core/byte-stream.ts";
import { ok } from "../../lib/core/result.ts";
import { ARCHIVED_OBJECT_ERROR } from "../../lib/core/s3-errors.ts";
import { checkNotArchived } from "./archive-probe.ts";

/** Returns the first day on which the daily probe fails, in a bucket that gains one object each day. */
async function findFirstFailure(isArchived: (ageDays: number, unreadDays: number) => boolean): Promise<number> {
  let day = 0;
  const objects: { readonly created: number; read: number }[] = [];
  const add = () => objects.push({ created: day, read: day });
  const bucket = {
    list: async () =>
      ok(
        objects.map(({ created }, at) => ({
          key: String(at),
          sizeBytes: 2 ** 24,
          modifiedAt: new Date(created * 86_400_000).toISOString(),
        })),
      ),
    async *get(key: string) {
      const object = objects[Number(key)]!;
      if (isArchived(day - object.created, day - object.read)) throw new StreamError(ARCHIVED_OBJECT_ERROR);
      object.read = day;
      yield Uint8Array.of(1);
    },
  };
  const random = { bytes: (count: number) => createHash("sha256").update(String(day)).digest().subarray(0, count) };
  while (objects.length < 200) add();
  for (; day < 365 && (await checkNotArchived(bucket, "data/", random)).ok; day += 1) add();
  return day;
}

test("finds objects that were archived by their age at once", async () => {
  expect(await findFirstFailure((ageDays) => ageDays >= 90)).toBe(90);
});

test("finds objects that were archived for not being read within days", async () => {
  expect(await findFirstFailure((_, unreadDays) => unreadDays >= 90)).toBeWithin(90, 100);
});
