/**
 * Binds a document to the disks that it selected when an operator sent it. The installer copies the database, so the
 * record still holds after the reboot. A document from boot media or a seed has no record and is not checked.
 */
import { z } from "zod";
import { isReadFailureForDisk } from "../../disks/lint.ts";
import { digestDiskSnapshot, diskIdentityKey, takeDiskSnapshot } from "../../disks/snapshot.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { DiskIdentity, DiskInventory, ListedDisk, StableSignature } from "../../lib/core/disk.ts";
import { type Finding, formatFinding } from "../../lib/core/finding.ts";
import { parseJson } from "../../lib/core/json.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { type ConfirmedDisk, lintConfirmedDisks } from "../../provision/first-boot/confirmed-lint.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readWipeOwnConsent } from "../node/storage/wipe-own-consent.ts";
import type { FirstBootDisk } from "../../api/first-boot.ts";

const isObject = (value: unknown): boolean => typeof value === "object" && value !== null;
const diskSchema = z.object({
  field: z.string(),
  snapshot: z.object({
    identity: z.custom<DiskIdentity>(isObject),
    signatures: z.array(z.custom<StableSignature>(isObject)),
  }),
  effect: z.enum(["blank", "erased", "reused", "refused"]),
  needsWipeOwn: z.literal(true).optional(),
  content: z.string(),
});
/** The key is the SHA-256 of a document. */
const recordSchema = z.record(z.string(), z.array(diskSchema));

const readRecord = ({ meta }: NodeStateStore) =>
  recordSchema.safeParse(parseJson(meta.get("confirmed-disks") ?? "{}")).data;

const CONFIRM_AGAIN_HINT =
  "review and confirm a new plan with `cctl apply NODE -f FILE` or `cctl cluster apply -f FILE`, without --yes";

/** Call this before writing the document. Earlier documents keep their disks, because that write may fail. */
export function recordConfirmedDisks(
  state: NodeStateStore,
  documentText: string,
  disks: readonly ConfirmedDisk[],
): void {
  const known = new Set(state.documents.list().map(({ sha256 }) => sha256));
  const earlier = Object.entries(readRecord(state) ?? {}).filter(([sha256]) => known.has(sha256));
  const confirmed = disks.map(({ field, snapshot, effect, needsWipeOwn, content }) => ({
    field,
    snapshot,
    effect,
    needsWipeOwn,
    content,
  }));
  state.meta.set(
    "confirmed-disks",
    JSON.stringify({ ...Object.fromEntries(earlier), [sha256Of(documentText)]: confirmed }),
  );
}

/** Fails if the planned disks differ from the confirmed ones. The error also lists the errors in `planFindings`. */
export function checkConfirmedDisks(
  state: NodeStateStore,
  documentSha256: string,
  planned: readonly FirstBootDisk[],
  planFindings: readonly Finding[],
): Result<void, AppError> {
  const record = readRecord(state);
  if (record === undefined)
    return fail("refused", "the record of the confirmed disks is unreadable", { hint: CONFIRM_AGAIN_HINT });
  const confirmed = record[documentSha256];
  if (confirmed === undefined) return ok(undefined);
  const differences = lintConfirmedDisks(planned, {
    confirmed,
    intents: state.journal.intents(),
    owned: state.owned.list(),
    hasWipeOwnConsent: readWipeOwnConsent(state) !== undefined,
  });
  if (differences.length === 0) return ok(undefined);
  // The planner's own hint for a wrong disk with data would be to wipe it.
  const others = planFindings.filter(
    ({ severity, path }) => severity === "error" && !differences.some((each) => each.path === path),
  );
  return fail("refused", "the disks differ from the confirmed plan, so the node stopped before writing to them", {
    details: [...differences, ...others].flatMap((finding) => formatFinding(finding).split("\n")),
    hint: CONFIRM_AGAIN_HINT,
  });
}

export const isPlannedDisk = (planned: readonly FirstBootDisk[], disk: ListedDisk): boolean =>
  planned.some(({ snapshot }) => diskIdentityKey(snapshot) === diskIdentityKey(disk));

/** Fails if a disk that the plan overwrites is no longer as the planner saw it. */
export function checkDisksUnchanged(
  planned: readonly FirstBootDisk[],
  inventory: DiskInventory,
): Result<void, AppError> {
  const readable = inventory.disks.filter(
    (disk) => !inventory.unknown.some((line) => isReadFailureForDisk(line, disk)),
  );
  const present = new Set(readable.map((disk) => digestDiskSnapshot(takeDiskSnapshot(disk))));
  const changed = planned.find(
    ({ effect, snapshot }) => effect !== "reused" && !present.has(digestDiskSnapshot(snapshot)),
  );
  if (changed === undefined) return ok(undefined);
  return fail(
    "disk-changed",
    `disk ${changed.description} has changed, disappeared or become unreadable since it was inspected`,
    {
      hint: "this step wrote nothing; check the disk with `cctl disk list NODE`, then run `cctl retry`",
    },
  );
}
