/**
 * k0s's log entry about a manifest stack that it cannot apply. k0s tries each stack ten times in a minute, then stays
 * silent and idle until one of its files changes.
 */
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { redactKnownSecrets, redactSecretStrings } from "../fill.ts";
import { listSecretObjectStrings } from "../secret-content.ts";
import { apiKindKey, parseUnknownKubernetesKinds, formatObjectName, type ManifestObject } from "../objects/batch.ts";
import { findSecretLikeValues } from "../secret-like.ts";

export interface ManifestRejection {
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
export function parseManifestRejection(line: string): ManifestRejection | undefined {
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

export const isTransientRejection = ({ reasons }: ManifestRejection): boolean =>
  reasons.every((reason) => TRANSIENT_REASONS.test(reason));

const MAX_REASON_LENGTH = 300;

/** Returns the object's values that must be masked. For a Secret, that is all of its data. */
function secretsOf(object: ManifestObject): ReadonlyMap<string, Secret> {
  const { kind, whole } = object;
  if (kind !== "Secret") return findSecretLikeValues(formatObjectName(object), whole);
  return findSecretLikeValues(
    formatObjectName(object),
    [getValueAtPath(whole, ["data"]), getValueAtPath(whole, ["stringData"])],
    true,
  );
}

/** Formats a rejection with secrets masked, naming the affected objects where they can be identified and what to do. */
export function formatManifestRejection(
  { stack, reasons }: ManifestRejection,
  wanted: readonly ManifestObject[],
): string {
  // Kubernetes quotes submitted values in its errors, and anyone with read access to the node sees this message.
  const secrets = new Map(wanted.flatMap((object) => [...secretsOf(object)]));
  const strings = wanted.flatMap(({ whole, isSecret }) => (isSecret === true ? listSecretObjectStrings(whole) : []));
  const redact = (text: string): string => redactKnownSecrets(redactSecretStrings(text, strings), secrets);
  const formatted = reasons.map((reason) => formatReason(reason, wanted, redact));
  return `k0s failed to apply objects in manifest stack ${stack}: ${[...new Set(formatted)].join("; ")}`;
}

function formatReason(reason: string, wanted: readonly ManifestObject[], redact: (text: string) => string): string {
  const [unknown] = parseUnknownKubernetesKinds(reason);
  if (unknown !== undefined) {
    const names = wanted.filter((object) => apiKindKey(object) === unknown).map(formatObjectName);
    const [apiVersion, kind] = unknown.split(" ");
    return `${names.length === 0 ? `a ${kind}` : names.join(", ")} (the cluster has no kind ${kind} in ${apiVersion} yet; retried once the kind exists)`;
  }
  const [, name, why = ""] = /^cannot create resource (\S+): ([\s\S]*)$/.exec(reason) ?? [];
  const object = wanted.filter((each) => each.name === name);
  // For an object without a namespace, Kubernetes says only that the method is not allowed.
  const lacksNamespace = why.includes("does not allow this method") && object.some(({ namespace }) => namespace === "");
  if (name === undefined) return redact(reason).slice(0, MAX_REASON_LENGTH);
  const what = lacksNamespace ? "metadata.namespace is missing" : redact(why).slice(0, MAX_REASON_LENGTH);
  return `${object.length === 1 && object[0] !== undefined ? formatObjectName(object[0]) : name} (${what})`;
}
