/** One backup: gathered, sealed, and in each place written, read back and judged. Only then do older ones go. */
import { createHash } from "node:crypto";
import type { Opener } from "../../lib/archive/age.ts";
import { clusterIdOf, sealBackup, verifyCopy } from "../../lib/archive/archive.ts";
import type { BackupContent, BackupFacts } from "../../lib/archive/model.ts";
import { backupName, expired } from "../../lib/archive/names.ts";
import { tap } from "../../lib/archive/stream.ts";
import { usableRecipients } from "../../config/age-key.ts";
import { mountPointsOf } from "../../config/mount-points.ts";
import {
  type Datastore,
  K0S_ARCHIVE_NAME,
  readDatastoreBytes,
  removeStaging,
  stagingDirectory,
} from "../../k0s/backup.ts";
import { K0S_DATA } from "../../k0s/paths.ts";
import { type AppError, appError, fail, inOneLine } from "../../lib/core/app-error.ts";
import type { Payload } from "../../lib/core/byte-stream.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import type { Run } from "../../state/runner.ts";
import { documentReader } from "../node/known-document.ts";
import { gather, type Maker } from "./gather.ts";
import { judgeStaging } from "./judge.ts";
import { ASKED_FOLDER, ASKED_KEEP, type BackupOrder, type BackupPorts, NO_RECIPIENTS, type Place } from "./model.ts";
import { askedPlace, scheduledPlaces } from "./places.ts";
import { recordFailed, recordGood } from "./records.ts";

export interface BackupPlan {
  readonly name: string;
  readonly maker: Maker;
  readonly recipients: readonly string[];
  readonly places: readonly Place[];
  readonly datastore: Datastore;
  /** The directory that holds plaintext while the backup is made. */
  readonly staging: string;
  readonly keep: number;
  readonly isScheduled: boolean;
}

export interface MadeBackup {
  readonly name: string;
  readonly sizeBytes: number;
  readonly places: readonly string[];
}

const GATHER = { id: "backup:gather", title: "save k0s's datastore and the node's state" };
const SEAL = { id: "backup:seal", title: "encrypt it" };
const storeStep = ({ name }: Place) => ({ id: `backup:store:${name}`, title: `put it into ${name}, and read it back` });

export const stepsOf = ({ places }: BackupPlan) => [GATHER, SEAL, ...places.map(storeStep)];

/**
 * A backup inside an operation that the caller has open, such as an upgrade: it adds its steps, and ends nothing. The codes of
 * `planBackup` say that none was tried.
 */
export async function makeBackup(
  ports: BackupPorts,
  run: Pick<Run, "step">,
  order: BackupOrder,
): Promise<Result<MadeBackup, AppError>> {
  const plan = await planBackup(ports, order);
  return plan.ok ? carryOutBackup(ports, run, plan.value) : plan;
}

/** Changes nothing. `error.code`: `not-in-service`, `not-a-controller`, `not-scheduled`, `no-recipients`, or that of a file. */
export async function planBackup(ports: BackupPorts, order: BackupOrder): Promise<Result<BackupPlan, AppError>> {
  const { host, state } = ports;
  const { isScheduled } = order;
  const [baseline, document] = [state.baseline.get(), documentReader(state)()?.document];
  if (baseline === undefined || document?.role === undefined) {
    return fail("not-in-service", "this node is in no cluster yet");
  }
  const { role, backup } = document;
  if (role === "worker") return fail("not-a-controller", "a worker has nothing to back up: ask a controller");
  if (isScheduled && backup === undefined) {
    return fail("not-scheduled", "the document schedules no backups", { hint: "set backup.enabled: true" });
  }
  const recipients = usableRecipients([...(backup?.recipients ?? []), ...(order.recipients ?? [])]);
  if (recipients.length === 0) return err({ code: "no-recipients", ...NO_RECIPIENTS });
  const authority = await host.files.readText(`${K0S_DATA}/pki/ca.crt`, { maxBytes: 64 * 1024 });
  if (!authority.ok) return authority;
  const cluster = { name: document.cluster.name, id: clusterIdOf(authority.value) };
  const datastore = document.storage.type;
  const at = new Date(host.clock.nowMs()).toISOString();
  return ok({
    name: backupName(baseline.hostname, cluster.id, at),
    maker: { at, role, cluster, baseline },
    recipients,
    datastore,
    staging: stagingDirectory(datastore, mountPointsOf(document)),
    places: isScheduled ? scheduledPlaces(ports, document) : [askedPlace(ports, document)],
    keep: backup !== undefined && (isScheduled || backup.path === ASKED_FOLDER) ? backup.keep : ASKED_KEEP,
    isScheduled,
  });
}

export async function carryOutBackup(
  ports: BackupPorts,
  run: Pick<Run, "step">,
  plan: BackupPlan,
): Promise<Result<MadeBackup, AppError>> {
  const made = await makeAndCleanUp(ports, run, plan);
  if (!plan.isScheduled) return made;
  if (made.ok) recordGood(ports.state, { name: plan.name, at: plan.maker.at, sizeBytes: made.value.sizeBytes });
  else recordFailed(ports.state, ports.host.clock.nowMs(), inOneLine(made.error));
  return made;
}

async function makeAndCleanUp(
  ports: BackupPorts,
  run: Pick<Run, "step">,
  plan: BackupPlan,
): Promise<Result<MadeBackup, AppError>> {
  const made = await sealAndStore(ports, run, plan).catch(async (thrown: unknown) => {
    await removeStaging(ports.host, plan.staging);
    throw thrown;
  });
  const removed = await removeStaging(ports.host, plan.staging);
  if (removed.ok || !made.ok) return made;
  return fail("backup-folder", `failed to remove ${plan.staging}, which holds the cluster's keys`, {
    cause: removed.error,
  });
}

/** Removes what an interrupted backup left, and checks the free space. */
async function prepareStaging(
  { host }: BackupPorts,
  { staging, datastore }: BackupPlan,
): Promise<Result<void, AppError>> {
  const removed = await removeStaging(host, staging);
  const datastoreBytes = removed.ok ? await readDatastoreBytes(host, datastore) : removed;
  if (!datastoreBytes.ok) return datastoreBytes;
  const parent = staging.slice(0, staging.lastIndexOf("/"));
  const [size, free] = [await host.large.sizeBytes(parent), await host.large.freeBytes(parent)];
  if (!size.ok) return size;
  if (!free.ok) return free;
  return judgeStaging(parent, datastoreBytes.value, { sizeBytes: size.value, freeBytes: free.value });
}

type SealedFile = Payload & { readonly opener: Opener };

/** Encrypts once, into a file from which every place is served. k0s's archive is removed to free its space. */
async function sealToFile(
  { host: { files } }: BackupPorts,
  { staging, recipients }: BackupPlan,
  { facts, content }: { readonly facts: BackupFacts; readonly content: BackupContent },
): Promise<Result<SealedFile, AppError>> {
  const sealed = await sealBackup(facts, content, recipients);
  if (!sealed.ok) return sealed;
  const { sizeBytes, chunks, opener } = sealed.value;
  const [path, hash] = [`${staging}/backup.tar.age`, createHash("sha256")];
  const written = await files.write(
    path,
    tap(chunks, (chunk) => hash.update(chunk)),
    { mode: 0o600 },
  );
  const removed = written.ok ? await files.remove(`${staging}/${K0S_ARCHIVE_NAME}`) : written;
  return removed.ok
    ? ok({ sizeBytes, opener, sha256: hash.digest("hex"), read: () => files.readChunks(path) })
    : removed;
}

async function sealAndStore(
  ports: BackupPorts,
  run: Pick<Run, "step">,
  plan: BackupPlan,
): Promise<Result<MadeBackup, AppError>> {
  const gathered = await run.step(GATHER, async () => {
    const prepared = await prepareStaging(ports, plan);
    return prepared.ok ? gather(ports, plan.maker, plan.staging) : prepared;
  });
  if (!gathered.ok) return gathered;
  const sealed = await run.step(SEAL, () => sealToFile(ports, plan, gathered.value));
  if (!sealed.ok) return sealed;
  // A place that fails keeps no other from getting it.
  const failures: AppError[] = [];
  for (const place of plan.places) {
    const stored = await run.step(storeStep(place), () => store(place, plan, sealed.value));
    if (!stored.ok) failures.push(appError(stored.error.code, place.name, { cause: stored.error }));
  }
  const [first, ...more] = failures;
  if (first !== undefined) return err({ ...first, details: more.map(inOneLine) });
  return ok({ name: plan.name, sizeBytes: sealed.value.sizeBytes, places: plan.places.map(({ name }) => name) });
}

/** The codes that say that the file is bad. Any other says that it could not be read. */
const VERDICTS = ["backup-foreign", "backup-cut", "backup-changed", "backup-key", "backup-too-large"];

async function store(place: Place, { name, keep }: BackupPlan, sealed: SealedFile): Promise<Result<void, AppError>> {
  const put = await place.put(name, sealed);
  if (!put.ok) return put;
  const chunks = place.get(name, sealed.sizeBytes);
  const judged = await verifyCopy({ name: "what was read back", chunks }, sealed.opener);
  if (!judged.ok) {
    if (!VERDICTS.includes(judged.error.code)) {
      return fail("backup-unread", "it was written, and can't be read back", { cause: judged.error });
    }
    // A bad one would take the place of a good one among those that are kept.
    await place.remove(name);
    return fail(judged.error.code, judged.error.message);
  }
  const pruned = await prune(place, name, keep);
  return pruned.ok ? pruned : fail("backup-retention", "it is good, but older ones stay", { cause: pruned.error });
}

async function prune(place: Place, good: string, keep: number): Promise<Result<void, AppError>> {
  const listed = await place.list();
  if (!listed.ok) return listed;
  const names = listed.value.map(({ name }) => name);
  for (const name of expired(names, good, keep)) {
    const removed = await place.remove(name);
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}
