/** The parameters that the routes which list have in common. Each error is the whole answer. */
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { Query } from "./asked.ts";
import { problem, type Problem } from "./problem.ts";

export const invalidQuery = (wanted: string): Result<never, Problem> =>
  err(problem(400, wanted, { reason: "invalid-query" }));

/** Undefined where it is not given. */
export function readCount(query: Query, name: string, most: number): Result<number | undefined, Problem> {
  const text = query.get(name);
  if (text === null) return ok(undefined);
  const isCount = /^\d{1,15}$/.test(text) && Number(text) >= 1 && Number(text) <= most;
  return isCount ? ok(Number(text)) : invalidQuery(`${name} is a number from 1 to ${most}`);
}

export const isTrue = (value: string | null): boolean => value === "" || value === "true";
