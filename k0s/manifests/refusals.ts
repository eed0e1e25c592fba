/**
 * What k0s's journal says of the manifests that it can't apply. It tries each stack ten times in a minute, and then says and
 * does nothing more until a file of it is touched. Pure.
 */
import { parseJson } from "../../lib/core/json.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { withoutSecrets } from "../fill.ts";
import { valueAt } from "../merge.ts";
import { kindKey, kindsNotFound, shownName, type WantedObject } from "../objects/wanted.ts";
import { secretsIn } from "../secret-like.ts";

export interface Refusal {
  readonly stack: string;
  /** By the wall clock, as the journal has it. */
  readonly atMs: number;
  /** k0s has given up. */
  readonly isLast: boolean;
  /** One for each object, in its words. */
  readonly reasons: readonly string[];
}

const LINE =
  /msg="Failed to apply manifests( in attempt #\d+[^"]*)?" component="?applier-([^\s"]+)"? error=("(?:[^"\\]|\\.)*"|\S+)/;
/** Where the next object's begins: a reason may have several lines. */
const BEGINS =
  /^(?:cannot create resource|can't update resource|mapping error|unknown api error|unable to build resources)\b/;

/** The refusal in one line of `journalctl --output=json`. */
export function parseRefusal(line: string): Refusal | undefined {
  const entry = parseJson(line) as { readonly MESSAGE?: unknown; readonly __REALTIME_TIMESTAMP?: unknown } | undefined;
  const message = entry?.MESSAGE;
  const [, attempt, stack, error = ""] = LINE.exec(typeof message === "string" ? message : "") ?? [];
  if (stack === undefined) return undefined;
  const text = error.startsWith('"') ? parseJson(error) : error;
  const reasons: string[] = [];
  for (const part of (typeof text === "string" ? text : error).split("\n").filter((each) => each.trim() !== "")) {
    if (reasons.length === 0 || BEGINS.test(part)) reasons.push(part);
    else reasons.push(`${reasons.pop()} ${part.trim()}`);
  }
  const atMs = Math.floor(Number(entry?.__REALTIME_TIMESTAMP) / 1000);
  return { stack, atMs, isLast: attempt === undefined, reasons };
}

/** Another part of the cluster was not there yet: its webhook, its namespace, the API server itself. */
const PASSING =
  /failed calling webhook|namespaces "[^"]*" not found|connection refused|timed? ?out|unavailable|no endpoints/i;

export const mayPass = ({ reasons }: Refusal): boolean => reasons.every((reason) => PASSING.test(reason));

const REASON_CHARACTERS = 300;

/** The values to hide; of a Secret all that it holds. */
function secretsOf(object: WantedObject): ReadonlyMap<string, Secret> {
  const { kind, whole } = object;
  if (kind !== "Secret") return secretsIn(shownName(object), whole);
  return secretsIn(shownName(object), [valueAt(whole, ["data"]), valueAt(whole, ["stringData"])], true);
}

/** With the objects that are meant, as far as they can be told, and what to do. */
export function tellRefusal({ stack, reasons }: Refusal, wanted: readonly WantedObject[]): string {
  // Kubernetes quotes what it was given, and whoever may look at the node reads this.
  const secrets = new Map(wanted.flatMap((object) => [...secretsOf(object)]));
  const told = reasons.map((reason) => tellReason(reason, wanted, (text) => withoutSecrets(text, secrets)));
  return `k0s refuses of the manifests ${stack}: ${[...new Set(told)].join("; ")}`;
}

function tellReason(reason: string, wanted: readonly WantedObject[], hide: (text: string) => string): string {
  const [unknown] = kindsNotFound(reason);
  if (unknown !== undefined) {
    const of = wanted.filter((object) => kindKey(object) === unknown).map(shownName);
    const [apiVersion, kind] = unknown.split(" ");
    return `${of.length === 0 ? `a ${kind}` : of.join(", ")} (the cluster has no kind ${kind} in ${apiVersion} yet; it is tried again once it is there)`;
  }
  const [, name, why = ""] = /^cannot create resource (\S+): ([\s\S]*)$/.exec(reason) ?? [];
  const object = wanted.filter((each) => each.name === name);
  // Without one Kubernetes says only that the method is not allowed.
  const isHomeless = why.includes("does not allow this method") && object.some(({ namespace }) => namespace === "");
  if (name === undefined) return hide(reason).slice(0, REASON_CHARACTERS);
  const what = isHomeless ? "it names no metadata.namespace" : hide(why).slice(0, REASON_CHARACTERS);
  return `${object.length === 1 && object[0] !== undefined ? shownName(object[0]) : name} (${what})`;
}
