/**
 * The cases of `corium diff`, and what they look like through the API of a node that runs the baseline: a dry run answers
 * the plan, or a refusal that names only what it refuses.
 */
import { parseDocument } from "../../config/load.ts";
import type { ApplyAnswer, ErrorBody } from "../../api/wire.ts";
import { readCases } from "./cases.ts";

export interface DiffCase {
  readonly name: string;
  readonly baseline: string;
  readonly proposal: string;
  readonly result: "unchanged" | "reconcilable" | "guarded" | "refused";
  readonly fields: readonly { readonly path: string; readonly class: string }[];
  readonly removed: readonly string[];
  readonly restarts: readonly string[];
  readonly exit: number;
}

export const readDiffCases = (): readonly DiffCase[] => readCases<DiffCase>("diff");

export type Verdict = Pick<DiffCase, "result" | "removed" | "restarts"> & { readonly fields: readonly string[] };

/** A refusal names only what it refuses. */
const named = (result: DiffCase["result"], fields: DiffCase["fields"]): readonly string[] =>
  fields
    .filter((field) => result !== "refused" || field.class === "immutable" || field.class === "own-verb")
    .map((field) => `${field.path} ${field.class}`);

export const wantedOf = ({ result, fields, removed, restarts }: DiffCase): Verdict => ({
  result,
  fields: named(result, fields),
  removed,
  restarts,
});

/** The verdict in the answer to `POST /v1/config?dryRun=true`. */
export function verdictOf({ status, body }: { readonly status: number; readonly body: unknown }): Verdict {
  if (status === 200) {
    const { status: word, fields, restarted } = body as ApplyAnswer;
    const isGuarded = fields.some((field) => field.class === "guarded");
    const result = word === "unchanged" ? "unchanged" : isGuarded ? "guarded" : "reconcilable";
    return { result, fields: named(result, fields), removed: [], restarts: restarted };
  }
  const { reason, refused, error } = body as ErrorBody;
  if (reason !== "immutable" && reason !== "patch-overrides") throw new Error(`${status}: ${error}`);
  return {
    result: "refused",
    fields: named("refused", refused?.fields ?? []),
    removed: (refused?.removed ?? []).map(({ name }) => name),
    restarts: [],
  };
}

/** The k0s that the node of a case runs: a node that pins a version enters service with no other. */
export function k0sOf({ baseline }: DiffCase): { readonly k0sVersion?: string } {
  const k0sVersion = parseDocument(baseline, { nowMs: Date.now() }).document?.kubernetes.version;
  return k0sVersion === undefined ? {} : { k0sVersion };
}
