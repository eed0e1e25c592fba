/**
 * Restores as cctl does for an operator who passes --yes. Only when a node reports a conflict does the operator choose,
 * and then takes the side that the ledger knows to be best. Every outcome is checked against the rule.
 */
import { type RestoreConflict, type RestorePreferences, toPreferField } from "../../../api/restore-conflict.ts";
import type {
  LockedRepository,
  RepositoryPasswords,
  VolumeRestoreItem,
  VolumeRestorePlan,
  VolumeRestoreScope,
} from "../../../api/volume-restore.ts";
import { decryptPasswords } from "../../../cctl/actions/volume-restore.ts";
import { parseDocument } from "../../../config/load.ts";
import { formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { RESTORE_VOLUMES_STEP } from "../../../provision/first-boot/restore-plan.ts";
import { type RehearsalRecord, writeRestoreRecord } from "../../../state/restored.ts";
import { readVolumeRestoreRecord } from "../../../state/volume-restore.ts";
import { createVolumeRestoreExecutor } from "../../../supervisor/volume-restore/first-boot.ts";
import { runVolumeRestoreJob } from "../../../supervisor/volume-restore/operation.ts";
import { generateBackupKeyPair } from "../../support/sample-backup.ts";
import {
  describeVersion,
  doSourcesAgree,
  EMPTY,
  type Evidence,
  findBreach,
  identify,
  rate,
  selectBest,
  type Version,
} from "./ledger.ts";
import type { Machine, World } from "./machine.ts";

export const backupKey = await generateBackupKeyPair();

const MAX_ATTEMPTS = 6;

/** One volume or named directory of a restore. */
export interface Subject extends Evidence {
  readonly name: string;
  readonly path: string;
  /** True if something other than the data, such as a stale document, justifies a conflict. */
  readonly isInDoubt: boolean;
}

interface MachineRestore {
  readonly document: string;
  readonly scope: VolumeRestoreScope;
  readonly killedAtCall: number;
  readonly rehearsal?: RehearsalRecord;
}

export function breach(message: string): never {
  throw new Error(message);
}

/** `checkRepository` is called for each repository whose password a node requests. */
export function createOperator({ ledger, log }: World, checkRepository: (name: string) => void) {
  const decrypted = new Map<string, string>();

  async function decrypt(locked: readonly LockedRepository[]): Promise<Record<string, string>> {
    for (const { id } of locked) checkRepository(id);
    const unknown = locked.filter(({ id }) => !decrypted.has(id));
    for (const entry of Object.entries(await decryptPasswords(unknown, backupKey.key))) decrypted.set(...entry);
    return Object.fromEntries(locked.map(({ id }) => [id, decrypted.get(id) ?? ""]));
  }

  /** Repeats a request with the passwords that the node needs. */
  async function send(machine: Machine, route: string, body: object, known: RepositoryPasswords = {}) {
    for (let passwords = known; ;) {
      const { status, json } = await machine.api.call("POST", route, { json: { ...body, passwords } });
      const plan = json as unknown as VolumeRestorePlan;
      if (status >= 400) return { passwords, refusal: JSON.stringify(json) };
      if (plan.locked.length === 0) return { passwords, plan };
      passwords = { ...passwords, ...(await decrypt(plan.locked)) };
    }
  }

  /** Returns undefined if every side that can be chosen is foreign. */
  function chooseSide(subject: Subject, { sides }: RestoreConflict): string | undefined {
    if (doSourcesAgree(subject) && !subject.isInDoubt)
      breach(`${subject.name}: a conflict although the evidence agrees: ${JSON.stringify(sides)}`);
    const copies = subject.copies.map(({ version }) => version);
    const named: Record<string, Version | undefined> = { disk: subject.disk, backup: selectBest(subject, copies) };
    // A disk that the plan cannot read is offered even if it is blank.
    const rateSide = (id: string): number =>
      id === "disk" && !subject.disk?.rows ? -1 : rate(subject, named[id] ?? ledger.find(id)?.version);
    const offered = sides.flatMap(({ id, instead }) => (instead === undefined ? id : []));
    const [best] = offered.filter((id) => rateSide(id) >= 0).toSorted((a, b) => rateSide(b) - rateSide(a));
    log(`  ${subject.name}: among ${offered.join(", ")}, the operator chooses ${best ?? "none, and erases the disk"}`);
    return best;
  }

  /** Returns how the outcome differs from what the plan had promised. */
  function findBrokenPromise(subject: Subject, planned: readonly VolumeRestoreItem[], result: Version) {
    const items = planned.filter(({ path }) => path === subject.path);
    const promised = items.map(({ action, snapshot }) =>
      action === "keep" ? subject.disk : action === "empty" ? EMPTY : snapshot && ledger.find(snapshot.id)?.version,
    );
    const isKept = ({ comparison }: VolumeRestoreItem, index: number): boolean =>
      promised[index]?.rows === result.rows || (comparison === "pending" && result.rows === subject.disk?.rows);
    if (items.some(isKept)) return undefined;
    return `the plan said "${items[0]?.action}" with ${describeVersion(promised[0])}, but the result is ${describeVersion(result)}`;
  }

  async function runFirstBoot(machine: Machine, text: string, prefer: RestorePreferences) {
    const { ports, api, hooks } = machine;
    const { document = breach("the document is invalid") } = parseDocument(text, { nowMs: 0 });
    hooks.onSleep = async () => {
      const locked = readVolumeRestoreRecord(ports.state.meta)?.locked ?? [];
      if (locked.length === 0) return;
      const json = { mode: "all", passwords: await decrypt(locked), ...toPreferField(prefer) };
      await api.call("POST", "/v1/volume-restore/unlock", { json });
    };
    machine.setMounted(true);
    const context = { host: ports.host, secrets: new Map(), report: () => undefined };
    return createVolumeRestoreExecutor(ports, document)
      .run(RESTORE_VOLUMES_STEP, context)
      .finally(() => (hooks.onSleep = undefined));
  }

  /** Plans and runs the first boot's restore, and repeats the command until it succeeds. */
  async function restoreMachine(
    machine: Machine,
    request: MachineRestore,
    subjects: readonly Subject[],
  ): Promise<void> {
    const { document, scope, rehearsal } = request;
    const { host, state } = machine.ports;
    /** The items of the plans that were started. A repeated command keeps what an earlier one has restored. */
    const planned: VolumeRestoreItem[] = [];
    const [choices, asked] = [{} as Record<string, string>, new Set<string>()];
    for (let attempt = 1; ; attempt += 1) {
      if (attempt > MAX_ATTEMPTS) breach("the command does not succeed, whatever the operator chooses");
      const body = { scope, mode: "all", ...toPreferField(choices) };
      const { plan, passwords, refusal } = await send(machine, "/v1/volume-restore/plan", { ...body, document });
      if (plan === undefined) breach(`the plan was refused: ${refusal}`);
      const open = (plan.conflicts ?? []).filter(({ chosen }) => chosen === undefined);
      for (const conflict of open) {
        const subject =
          subjects.find(({ name }) => name === conflict.subject) ?? breach(`${conflict.subject} is unknown`);
        const side = chooseSide(subject, conflict);
        if (side === undefined) await host.files.remove(subject.path, { recursive: true });
        else choices[subject.name] = side;
        asked.add(subject.name);
      }
      if (open.length > 0) continue;
      const killedAtCall = planned.length === 0 ? request.killedAtCall : Infinity;
      planned.push(...plan.items);
      // A real rehearsal is prepared by the route that writes its record, and then refuses this one.
      state.meta.remove("restored");
      await send(machine, "/v1/volume-restore/prepare", { ...body, promises: plan.promises }, passwords);
      if (rehearsal) writeRestoreRecord(state.meta, { datastore: "sqlite", controllers: [], former: [], rehearsal });
      const done = await machine.runUntilCall(killedAtCall, () => runFirstBoot(machine, document, choices));
      if (done !== "killed" && done.ok) break;
      log(`  the first boot stops: ${done === "killed" ? done : done.error.message}`);
      if (done !== "killed" && done.error.code !== "restore-conflict") breach(formatErrorOnOneLine(done.error));
    }
    for (const subject of subjects) {
      const result = identify(subject, await machine.readRows(subject.path));
      const found = findBreach(subject, result, asked.has(subject.name)) ?? findBrokenPromise(subject, planned, result);
      if (found !== undefined) breach(`${subject.name}: ${found}`);
      if (result === EMPTY) machine.disk.versions.delete(subject.path);
      else machine.disk.versions.set(subject.path, result);
      log(`  ${subject.name} holds ${describeVersion(result)}`);
    }
  }

  /** Returns the ID of the copy that `cctl volume restore` takes, which must be the best one of the volume. */
  async function planDefaultCopy(machine: Machine, ofDisk: Subject): Promise<string | undefined> {
    // The operator has asked to replace what the disk holds.
    const subject = { ...ofDisk, disk: undefined };
    const { plan, refusal } = await send(machine, "/v1/volume-restore?dryRun=true", { target: subject.path });
    // Without a copy of its own, a volume is offered one of an earlier claim with its name.
    if (subject.copies.length === 0) return undefined;
    if (plan === undefined) breach(`volume restore was refused: ${refusal}`);
    const [conflict] = plan.conflicts ?? [];
    const id = conflict === undefined ? plan.items[0]?.snapshot?.id : chooseSide(subject, conflict);
    const found = findBreach(subject, ledger.find(id ?? "")?.version ?? EMPTY, conflict !== undefined);
    return found === undefined ? id : breach(`volume restore of ${subject.name} ${found}`);
  }

  /** Runs `cctl volume restore --snapshot`, and returns the version of that copy. */
  async function restoreCopy(machine: Machine, path: string, snapshot: string): Promise<Version> {
    const { refusal } = await send(machine, "/v1/volume-restore", { target: path, snapshot, overwrite: true });
    if (refusal !== undefined) breach(`volume restore --snapshot was refused: ${refusal}`);
    await runVolumeRestoreJob(machine.ports);
    const [{ version = EMPTY } = {}, rows] = [ledger.find(snapshot), await machine.readRows(path)];
    return rows === version.rows ? version : breach(`the copy of ${describeVersion(version)} came back as "${rows}"`);
  }

  /** Runs `cctl volume snapshots`, and returns the IDs of one volume's copies. */
  async function listCopies(machine: Machine, path: string): Promise<readonly string[]> {
    const { plan } = await send(machine, "/v1/volume-restore/snapshots", {});
    const { snapshots = [] } = (plan ?? {}) as { snapshots?: readonly { id: string; isOfOtherCluster?: boolean }[] };
    return snapshots.flatMap(({ id, isOfOtherCluster }) =>
      !isOfOtherCluster && ledger.find(id)?.path === path ? id : [],
    );
  }

  return { restoreMachine, planDefaultCopy, restoreCopy, listCopies };
}
