import { expect, test } from "bun:test";
import { findArrayProblem } from "./arrays.ts";

const STOPPED = { name: "data", level: "raid6", state: "inactive", active: 3, expected: 4, members: [] } as const;

test.each(["safe", "at-risk"] as const)("the fix for an array that awaits a %s start has the command", (start) => {
  expect(findArrayProblem({ ...STOPPED, awaitsStart: start })).toMatchObject({
    cause: "inactive, 3 of 4 members",
    fix: expect.stringContaining("`cctl array start NODE data`"),
  });
});
