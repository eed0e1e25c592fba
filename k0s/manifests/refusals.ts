/**
 * k0s's log entry about a manifest stack that it cannot apply. k0s tries each stack ten times in a minute, then stays
 * silent and idle until one of its files changes.
 */
import { parseJson } from "../../lib/core/json.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { withoutSecrets } from "../fill.ts";
import { valueAt } from "../merge.ts";
import { kindKey, kindsNotFound, shownName, type WantedObject } from "../objects/wanted.ts";
import { secretsIn } from "../secret-like.ts";

export interface Refusal {
  readonly stack: string;
  /** The wall-clock time of the journal entry. */
  readonly atMs: number;
  /** True if this was k0s's last attempt. */
  readonly isLast: boolean;
  /** k0s's error message for each rejected object. */
  readonly reasons: readonly string[];
}

const REJECTION_LINE =
  /msg="Failed to apply manifests( in attempt #\d+[^"]*)?" component="?applier-([^\s"]+)"? error=("(?:[^"\\]|\\.)*"|\S+)/;
/** Matches the start of the next object's error, because one error may span several lines. */
const REASON_START =
  /^(?:cannot create resource|can't update resource|mapping error|unknown api error|unable to build resources)\b/;

/** Parses a manifest rejection from one line of `journalctl --output=json`. Returns undefined for any other line. */
export function parseRefusal(line: string): Refusal | undefined {
  const entry = parseJson(line) as { readonly MESSAGE?: unknown; readonly __REALTIME_TIMESTAMP?: unknown } | undefined;
  const message = entry?.MESSAGE;
  const [, attempt, stack, error = ""] = REJECTION_LINE.exec(typeof message === "string" ? message : "") ?? [];
  if (stack === undefined) return undefined;
  const text = error.startsWith('"') ? parseJson(error) : error;
  const reasons: string[] = [];
  for (const part of (typeof text === "string" ? text : error).split("\n").filter((each) => each.trim() !== "")) {
    if (reasons.length === 0 || REASON_START.test(part)) reasons.push(part);
    else reasons.push(`${reasons.pop()} ${part.trim()}`);
  }
  const atMs = Math.floor(Number(entry?.__REALTIME_TIMESTAMP) / 1000);
  return { stack, atMs, isLast: attempt === undefined, reasons };
}

/** Matches errors caused by something that is not ready yet: a webhook, a namespace or the API server itself. */
const TRANSIENT_REASONS =
  /failed calling webhook|namespaces "[^"]*" not found|connection refused|timed? ?out|unavailable|no endpoints/i;

export const mayPass = ({ reasons }: Refusal): boolean => reasons.every((reason) => TRANSIENT_REASONS.test(reason));

const MAX_REASON_LENGTH = 300;

/** Returns the object's values that must be masked. For a Secret, that is all of its data. */
function secretsOf(object: WantedObject): ReadonlyMap<string, Secret> {
  const { kind, whole } = object;
  if (kind !== "Secret") return secretsIn(shownName(object), whole);
  return secretsIn(shownName(object), [valueAt(whole, ["data"]), valueAt(whole, ["stringData"])], true);
}

/** Formats a rejection with secrets masked, naming the affected objects where they can be identified and what to do. */
export function tellRefusal({ stack, reasons }: Refusal, wanted: readonly WantedObject[]): string {
  // Kubernetes quotes submitted values in its errors, and anyone with read access to the node sees this message.
  const secrets = new Map(wanted.flatMap((object) => [...secretsOf(object)]));
  const formatted = reasons.map((reason) => formatReason(reason, wanted, (text) => withoutSecrets(text, secrets)));
  return `k0s refuses of the manifests ${stack}: ${[...new Set(formatted)].join("; ")}`;
}

function formatReason(reason: string, wanted: readonly WantedObject[], redact: (text: string) => string): string {
  const [unknown] = kindsNotFound(reason);
  if (unknown !== undefined) {
    const names = wanted.filter((object) => kindKey(object) === unknown).map(shownName);
    const [apiVersion, kind] = unknown.split(" ");
    return `${names.length === 0 ? `a ${kind}` : names.join(", ")} (the cluster has no kind ${kind} in ${apiVersion} yet; it is tried again once it is there)`;
  }
  const [, name, why = ""] = /^cannot create resource (\S+): ([\s\S]*)$/.exec(reason) ?? [];
  const object = wanted.filter((each) => each.name === name);
  // For an object without a namespace, Kubernetes says only that the method is not allowed.
  const lacksNamespace = why.includes("does not allow this method") && object.some(({ namespace }) => namespace === "");
  if (name === undefined) return redact(reason).slice(0, MAX_REASON_LENGTH);
  const what = lacksNamespace ? "it names no metadata.namespace" : redact(why).slice(0, MAX_REASON_LENGTH);
  return `${object.length === 1 && object[0] !== undefined ? shownName(object[0]) : name} (${what})`;
}
