/** Parses the query parameters that the list routes share. On failure the error is the response to send. */
import { type Result, err, ok } from "../../lib/core/result.ts";
import { problem, type ErrorResponse } from "./problem.ts";

export const invalidQueryError = (message: string): Result<never, ErrorResponse> =>
  err(problem(400, message, { reason: "invalid-query" }));

/** Reads an integer from 1 to `max`. The value is undefined if the parameter is absent. */
export function readCountParameter(
  query: URLSearchParams,
  name: string,
  max: number,
): Result<number | undefined, ErrorResponse> {
  const text = query.get(name);
  if (text === null) return ok(undefined);
  const isCount = /^\d{1,15}$/.test(text) && Number(text) >= 1 && Number(text) <= max;
  return isCount ? ok(Number(text)) : invalidQueryError(`${name} must be a number from 1 to ${max}`);
}

export const isQueryFlagSet = (value: string | null): boolean => value === "" || value === "true";
