/**
 * Provides the `corium diff` cases and their expected results through the API of a node that runs the baseline. A dry
 * run returns the plan, or a refusal that lists only the refused fields.
 */
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import type { ApplyAnswer, ErrorBody } from "../../api/wire.ts";
import { readCaseTable } from "./cases.ts";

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

export const readDiffCases = (): readonly DiffCase[] => readCaseTable<DiffCase>("diff");

export type DiffVerdict = Pick<DiffCase, "result" | "removed" | "restarts"> & { readonly fields: readonly string[] };

/** Formats the changed fields. A refusal lists only the fields that it refuses. */
const formatFields = (result: DiffCase["result"], fields: DiffCase["fields"]): readonly string[] =>
  fields
    .filter((field) => result !== "refused" || field.class === "immutable" || field.class === "own-verb")
    .map((field) => `${field.path} ${field.class}`);

export const expectedDiffVerdict = ({ result, fields, removed, restarts }: DiffCase): DiffVerdict => ({
  result,
  fields: formatFields(result, fields),
  removed,
  restarts,
});

/** Extracts the verdict from the response to `POST /v1/config?dryRun=true`. */
export function parseDryRunVerdict({ status, body }: { readonly status: number; readonly body: unknown }): DiffVerdict {
  if (status === 200) {
    const { status: word, fields, restarted } = body as ApplyAnswer;
    const isGuarded = fields.some((field) => field.class === "guarded");
    const result = word === "unchanged" ? "unchanged" : isGuarded ? "guarded" : "reconcilable";
    return { result, fields: formatFields(result, fields), removed: [], restarts: restarted };
  }
  const { reason, refused, error } = body as ErrorBody;
  if (reason !== "immutable" && reason !== "patch-overrides") throw new Error(`${status}: ${error}`);
  return {
    result: "refused",
    fields: formatFields("refused", refused?.fields ?? []),
    removed: (refused?.removed ?? []).map(({ name }) => name),
    restarts: [],
  };
}

/**
 * Returns the k0s version that a case's node runs. A node that pins a version can only be bootstrapped with that
 * version.
 */
export function getPinnedK0sVersion({ baseline }: DiffCase): { readonly k0sVersion?: string } {
  const k0sVersion = parseDocument(baseline, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document?.kubernetes.version;
  return k0sVersion === undefined ? {} : { k0sVersion };
}
