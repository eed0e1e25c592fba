import type { ErrorCode } from "./error-code.ts";
import { err } from "./result.ts";

/**
 * An expected failure, represented as a value. `message` is one lower-case sentence without a full stop that does not
 * repeat `cause`, and `hint` says how to fix the problem. No field may contain a secret.
 */
export interface AppError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly hint?: string;
  readonly cause?: AppError;
  /** Additional lines of explanation, such as each candidate disk and why it was rejected. */
  readonly details?: readonly string[];
  /** The body of the API response, if a node refused a request. cctl prints it as its JSON or YAML output. */
  readonly refusal?: string;
}

export function appError(code: ErrorCode, message: string, more: Omit<AppError, "code" | "message"> = {}): AppError {
  return { code, message, ...more };
}

/** Creates a failed Result that holds a new AppError. */
export function fail(
  code: ErrorCode,
  message: string,
  more: Omit<AppError, "code" | "message"> = {},
): { readonly ok: false; readonly error: AppError } {
  return err(appError(code, message, more));
}

/** Tells whether the error has one of the codes. Unlike `includes` on an array literal, it rejects a misspelled code. */
export const hasErrorCode = (error: Pick<AppError, "code">, ...codes: readonly ErrorCode[]): boolean =>
  codes.includes(error.code);

/** Formats an error and its causes on one line, followed by their details and hints on separate lines. */
export function formatError(error: AppError): string {
  const chain: string[] = [];
  const below: string[] = [];
  for (let at: AppError | undefined = error; at !== undefined; at = at.cause) {
    chain.push(at.message);
    below.push(...(at.details ?? []).map((line) => `  ${line}`));
    if (at.hint !== undefined) below.push(`  hint: ${at.hint}`);
  }
  return [chain.join(": "), ...below].join("\n");
}

/** Folds an error's causes into its own message and details, so that further details can follow theirs. */
export function flattenError({ hint, ...error }: AppError): AppError & { readonly details: readonly string[] } {
  const [message = "", ...below] = formatError(error).split("\n");
  const details = below.map((line) => line.replace(/^ {2}/, ""));
  const refusal = findRefusal(error);
  return { code: error.code, message, details, ...(hint !== undefined && { hint }), ...(refusal && { refusal }) };
}

export const findRootCause = (error: AppError): AppError =>
  error.cause === undefined ? error : findRootCause(error.cause);

/** Returns the body of the API response that led to an error, if there was one. */
export const findRefusal = ({ refusal, cause }: AppError): string | undefined =>
  refusal ?? (cause && findRefusal(cause));

/** Removes the full stop from a tool's message, so that more text can follow it. */
export const stripTrailingPeriod = (text: string): string => text.replace(/(?<=[a-z])\.$/, "");

export const formatErrorOnOneLine = (error: AppError): string =>
  formatError(error)
    .split(/\n\s*(?:hint: )?/)
    .map(stripTrailingPeriod)
    .join("; ");
