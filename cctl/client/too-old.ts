/** Recognizes the responses with which an older release refuses what it does not know. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err } from "../../lib/core/result.ts";

/** A route that exists gives a reason with its 404, which then becomes the error's code. */
export const isUnknownRoute = ({ code }: AppError): boolean => code === "http-404";

export const isUnknownBodyField = ({ code, details = [] }: AppError, field: string): boolean =>
  code === "invalid-body" && details.some((line) => line.includes(`key: "${field}"`));

/** Fails with `too-old` if the node does not have the route, and with the error itself otherwise. */
export const explainTooOld = (error: AppError, message: string, hint: string): Result<never, AppError> =>
  isUnknownRoute(error)
    ? fail("too-old", message, { hint, ...(error.refusal && { refusal: error.refusal }) })
    : err(error);
