/** What adding the new storage of a document would do on this node, or why it is refused. Changes nothing. */
import { posix } from "node:path";
import { diffDocuments } from "../../../apply/classify.ts";
import { nodeFingerprintKey } from "../../../apply/fingerprint-key.ts";
import { type Refused, refused } from "../../../apply/service/model.ts";
import { readProposal } from "../../../apply/service/proposal.ts";
import type { Document } from "../../../config/document.ts";
import { ANY_TIME } from "../../../config/load.ts";
import { mountPointsOf } from "../../../config/mount-points.ts";
import { inlineSecrets, secretFields } from "../../../config/secrets.ts";
import type { AddStorageAnswer } from "../../../api/arrays.ts";
import { findMounts } from "../../../disks/read-inventory.ts";
import { type AppError, formatError } from "../../../lib/core/app-error.ts";
import { hasErrors } from "../../../lib/core/finding.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import {
  addedTo,
  type AdditionPlan,
  describeTaken,
  entriesOf,
  isStepOf,
  planAddition,
} from "../../../provision/storage/add/plan.ts";
import { resolveSecrets, type SecretSourceField } from "../../../provision/first-boot/gather.ts";
import { readHidden, readVolumeFacts, readWritten } from "../../../provision/storage/run-steps.ts";
import type { AddRequest, DiskAdding, PlannedAddition } from "./model.ts";

export async function lookAtAddition(adding: DiskAdding, request: AddRequest): Promise<PlannedAddition | Refused> {
  const { host, state, parse } = adding;
  const baseline = state.baseline.get();
  if (baseline === undefined)
    return refused(
      409,
      "no-baseline",
      "this node is not in service: `cctl apply` gives it a document, storage and all",
    );
  const running = parse(baseline.document.text, ANY_TIME).document;
  if (running === undefined) return refused(503, "baseline-unreadable", "the recorded document can't be read any more");
  const { findings, document: proposal } = readProposal(parse, request.text, { running, nowMs: host.clock.nowMs() });
  if (proposal === undefined) {
    const error = "the document is not valid, and nothing was changed; see problems";
    return refused(400, "invalid-document", error, { problems: findings });
  }
  const added = addedTo(running, proposal);
  const entries = entriesOf(added);
  const { fields, removed } = diffDocuments(running, proposal, {
    addresses: baseline.addresses,
    k0sVersion: baseline.k0sVersion,
    fingerprintKey: nodeFingerprintKey(state.meta, host.random),
    replaced: state.replacements.done(),
  });
  const others = [...fields, ...removed].map(({ path }) => path).filter((path) => !entries.includes(path));
  if (others.length > 0) {
    const error = `the document may differ from the one that the node runs only by new entries of disks, raid and luks, but it also changes ${others.join(", ")}; leave that for \`cctl apply\`; nothing was changed`;
    return refused(409, "not-only-storage", error);
  }
  if (entries.length === 0)
    return refused(409, "nothing-new", "the document has no entry of disks, raid or luks that this node lacks");

  const plan = await planOnDisks(adding, { running, proposal, isOwnLost: request.isOwnLost, isResumed: false });
  if (!plan.ok) return refused(503, plan.error.code, `nothing was changed: ${formatError(plan.error)}`);
  if (hasErrors(plan.value.findings)) {
    const error = "the storage is not added, and nothing was changed; see problems";
    return refused(409, "refused", error, { problems: plan.value.findings });
  }
  return { kind: "planned", request, baseline, added, plan: plan.value };
}

interface Wanted extends Pick<AddRequest, "isOwnLost"> {
  readonly running: Document;
  readonly proposal: Document;
  /** Only then are the journal's intents for the new entries those of this addition. */
  readonly isResumed: boolean;
}

export async function planOnDisks(adding: DiskAdding, wanted: Wanted): Promise<Result<AdditionPlan, AppError>> {
  const { host, state } = adding;
  const added = addedTo(wanted.running, wanted.proposal);
  const inventory = await adding.inventory();
  if (!inventory.ok) return inventory;
  const intents = state.journal.intents().filter(({ stepId }) => wanted.isResumed || !isStepOf(added, stepId));
  const records = { inventory: inventory.value, owned: state.owned.list(), intents };
  const volumes =
    added.luks.length === 0
      ? undefined
      : await readVolumeFacts(host, added, records, ({ name }) => passphraseAtHand(host, added, name));
  if (volumes?.ok === false) return volumes;
  const noFolders: string[] = [];
  for (const point of mountPointsOf(added)) {
    const isFolder = await mayBeFolder(host, point);
    if (!isFolder.ok) return isFolder;
    if (!isFolder.value) noFolders.push(point);
  }
  return ok(
    planAddition({
      ...wanted,
      ...records,
      ...(volumes === undefined ? {} : { volumes: volumes.value }),
      // No clock decides it: what the journal has of the new entries was made under this consent, and nothing else was.
      ...(wanted.isOwnLost ? { ownLossSinceMs: 0 } : {}),
      hidden: await readHidden(host, added),
      written: await readWritten(host),
      mounted: (await findMounts(host)).map(({ point }) => point),
      noFolders,
      uuid: () => host.random.uuid(),
    }),
  );
}

/** Whether all that is there of the path is folders. A link may lead to k0s's, and systemd mounts nothing through one. */
async function mayBeFolder(host: Host, path: string): Promise<Result<boolean, AppError>> {
  if (path === "/") return ok(true);
  const above = await mayBeFolder(host, posix.dirname(path));
  if (!above.ok || !above.value) return above;
  const found = await host.files.stat(path, { noFollow: true });
  return found.ok ? ok(found.value === null || found.value.kind === "directory") : found;
}

/** The sources of the passphrases of a document's volumes. */
export const passphraseSources = (document: Document): readonly SecretSourceField[] =>
  secretFields(document).flatMap(({ path, source }) =>
    source !== undefined && path.startsWith("luks[") ? [{ path, source }] : [],
  );

/** A plan asks no server, which may give a secret once only, and waits for no file. */
async function passphraseAtHand(host: Host, document: Document, volume: string): Promise<Secret | undefined> {
  const path = `luks[${volume}].passphraseFrom`;
  const file = passphraseSources(document).find((each) => each.path === path)?.source.file;
  if (file === undefined) return inlineSecrets(document).get(`luks[${volume}].passphrase`);
  const got = await resolveSecrets(host, [{ path, source: { file } }], { report: () => undefined });
  return got.ok ? got.value.get(path) : undefined;
}

/** The plan as it is shown. Its confirmation changes with the document, the node's own, a disk, or what is seen on one. */
export function answerOf({ request, baseline, added, plan }: PlannedAddition): AddStorageAnswer {
  const steps = plan.steps.map(({ id, title }) => ({ id, title }));
  const seen = plan.disks.map(({ entry, disk }) => [entry, disk.identity, disk.signatures, disk.partitions]);
  return {
    status: "planned",
    disks: plan.disks.map(describeTaken),
    steps,
    consequences: [
      "what is overwritten can't be brought back, also when a later step fails",
      "if a step fails, the new storage is unmounted and stopped again, and the node keeps the document that it runs",
      "once added, storage leaves the node only with `cctl reset`: `cctl apply --previous` does not take it out",
      ...added.luks
        .filter(({ unlock }) => unlock === "tpm2")
        .map(({ name }) => `only this TPM opens volume ${name} until \`cctl luks recovery NODE ${name}\` is run`),
    ],
    warnings: plan.findings,
    confirmation: sha256Of(JSON.stringify([request, baseline.document.id, steps, seen])),
  };
}
