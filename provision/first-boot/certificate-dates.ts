/**
 * Turns an error about a certificate's dates into a wait for the right time. A machine with a dead clock battery starts
 * at the image's build time, so until its clock is verified such an error says nothing about the certificate.
 */
import type { ParsedDocument } from "../../config/load.ts";
import { parseWithEarlierValues } from "../../diff/proposal.ts";
import { listedK0sVersions } from "../../k0s/lock.ts";
import { type AppError, hasErrorCode } from "../../lib/core/app-error.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isClockVerified, readImageBuildTimeMs } from "../machine/read-clock.ts";
import { SET_TIME_HINT, WRONG_CLOCK_MESSAGE_PREFIX, formatIsoMinute } from "./clock.ts";
import type { RemoteWait } from "./remote-wait.ts";
import { parseNodeDocument } from "../../offline/check-document.ts";

export interface ParsedFirstBootDocument extends ParsedDocument {
  /** Set if the document is valid at another time than the clock reads. It must not be applied until this is gone. */
  readonly timeWaitMessage?: string;
}

const isDateFinding = ({ severity, code }: Finding): boolean => severity === "error" && code === "expired";

/**
 * Parses a document that the node does not run yet. A certificate is an error only if it has certainly expired. One
 * that is not valid yet is always waited for, because even an NTP server can be wrong for a while after a blackout.
 * A document that the API has accepted may have the values of a backup, or of a machine that this one replaces.
 */
export async function parseFirstBootDocument(
  host: Host,
  { text, origin, isAccepted }: { readonly text: string; readonly origin: string; readonly isAccepted?: boolean },
): Promise<ParsedFirstBootDocument> {
  const parseAt = (atMs: number, allowsFutureCa: boolean): ParsedDocument => {
    const parse = (each: string, nowMs: number) =>
      parseNodeDocument(each, { file: origin, nowMs, allowsFutureCa, k0sVersions: listedK0sVersions });
    return isAccepted === true ? parseWithEarlierValues(parse, text, atMs) : parse(text, atMs);
  };
  const parsed = parseAt(host.clock.nowMs(), false);
  const finding = parsed.findings.find(isDateFinding);
  if (finding === undefined) return parsed;
  const isVerified = await isClockVerified(host);
  // The clock is read again, because it may have been corrected just now.
  const earliestMs = Math.min(host.clock.nowMs(), isVerified ? Infinity : await readImageBuildTimeMs(host));
  const atEarliest = parseAt(earliestMs, true);
  if (atEarliest.findings.some(isDateFinding)) return parsed;
  const hint = isVerified ? "check the NTP server or the time that was set" : SET_TIME_HINT;
  const timeWaitMessage = `${WRONG_CLOCK_MESSAGE_PREFIX}: ${finding.path}: ${finding.message}; ${hint}; if the date is correct, replace the certificate`;
  return { ...atEarliest, timeWaitMessage };
}

/** Returns the error or the cause of it that is about a certificate's dates. */
export function findDateError(error: AppError | undefined): AppError | undefined {
  if (error === undefined) return undefined;
  return hasErrorCode(error, "tls-not-yet-valid", "tls-expired", "secret-expired", "ca-expired")
    ? error
    : findDateError(error.cause);
}

/**
 * Makes an attempt. `timeWaitMessage` is set if it failed because of a certificate's dates while the clock is unverified,
 * and the caller should then repeat it without a limit.
 */
export async function attemptWithClockCheck<Outcome>(
  host: Host,
  attempt: () => Promise<Outcome>,
  findError: (outcome: Outcome) => AppError | undefined,
): Promise<{ readonly outcome: Outcome; readonly timeWaitMessage?: string }> {
  const outcome = await attempt();
  const error = findError(outcome);
  if (error === undefined) return { outcome };
  // The clock may have been corrected during the attempt, so only the next one counts.
  if (await isClockVerified(host)) return { outcome: await attempt() };
  // The message must not change with every second, or it would flood a serial console.
  const problem = error.message.replace(/; this node's clock says .*/, "");
  const now = formatIsoMinute(host.clock.nowMs());
  const timeWaitMessage = `${WRONG_CLOCK_MESSAGE_PREFIX}: the clock reads ${now}, and ${problem}; ${SET_TIME_HINT}`;
  return { outcome, timeWaitMessage };
}

/** Works like `waitFor`, and also waits for the right time while `findError` returns an error about dates. */
export async function waitForRemoteAndTime<Outcome>(
  host: Host,
  waitFor: RemoteWait,
  attempt: () => Promise<Outcome>,
  findError: (outcome: Outcome) => AppError | undefined,
  describeWait: (outcome: Outcome) => string | undefined = () => undefined,
): Promise<Result<Outcome, AppError>> {
  const result = await waitFor(
    () => attemptWithClockCheck(host, attempt, findError),
    ({ outcome, timeWaitMessage }) => timeWaitMessage ?? describeWait(outcome),
  );
  return result.ok ? ok(result.value.outcome) : result;
}

/** Runs a check that compares a certificate with the clock, and waits for the right time if that makes it fail. */
export async function checkAtRightTime<T>(
  host: Host,
  waitFor: RemoteWait,
  check: () => Result<T, AppError>,
): Promise<Result<T, AppError>> {
  const findError = (result: Result<T, AppError>) => (result.ok ? undefined : findDateError(result.error));
  const checked = await waitForRemoteAndTime(host, waitFor, async () => check(), findError);
  return checked.ok ? checked.value : checked;
}
