import { expect, test } from "bun:test";
import { withoutOverlap } from "./concurrency.ts";

test("calls during a probe share one later run with the newest arguments, even if that probe fails", async () => {
  const slow = Promise.withResolvers<string>();
  const started: string[] = [];
  const probe = withoutOverlap(async (name: string) => (started.push(name) === 1 ? slow.promise : name));
  const results = Promise.all([probe("a").catch(() => "failed"), probe("b"), probe("c")]);
  expect(started).toEqual(["a"]);
  slow.reject(new Error("timed out"));
  expect([...(await results), await probe("d")]).toEqual(["failed", "c", "c", "d"]);
  expect(started).toEqual(["a", "c", "d"]);
});
