import { expect, test } from "bun:test";
import { parseDryRunParameter } from "./dry-run.ts";

const read = (query: string) => parseDryRunParameter(new URLSearchParams(query));

test("treats a request as a dry run only for dryRun=true or a bare dryRun", () => {
  const results = ["", "other=1", "dryRun=false", "dryRun=true", "dryRun", "dryRun="].map((query) => read(query));
  expect(results.map((each) => each.ok && each.value)).toEqual([false, false, false, true, true, true]);
  expect(results.every(({ ok }) => ok)).toBe(true);
});

test("refuses dryRun=yes and names the given and the accepted values", () => {
  const result = read("dryRun=yes");
  if (result.ok) throw new Error("it was taken");
  expect(result.error.status).toBe(400);
  expect(result.error.said).toEqual({
    error: 'dryRun must be true or false, got "yes"; nothing was changed',
    reason: "invalid-query",
  });
});

test.each(["dryrun=true", "dry-run=true", "dry_run", "DRYRUN=1", "dryRun=false&dryRun=true", "dryRun&dryrun"])(
  "refuses the misspelled or repeated parameter %s instead of executing the request",
  (query) => {
    const result = read(query);
    expect(result.ok ? undefined : result.error.said).toMatchObject({
      reason: "invalid-query",
      error: expect.stringContaining("nothing was changed"),
    });
  },
);
