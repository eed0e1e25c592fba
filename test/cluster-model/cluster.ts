/**
 * A model of machines, etcd and Kubernetes Nodes in simulated time. It shares no code with cctl's engine, and it notices
 * by itself when a request costs etcd its quorum.
 */
import type { Operation } from "../../api/records.ts";
import type { RestoreConflict, RestorePreferences } from "../../api/restore-conflict.ts";
import type { RehearsalStatus } from "../../api/restore.ts";
import type { KubernetesNodeChange } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { SurvivingDatastore } from "../../supervisor/restore/datastore/surviving-plan.ts";
import { type KubernetesNode, type Ledger, createLedger } from "./ledger.ts";
import { type SimulatedTime, createSimulatedTime, hang } from "./time.ts";
import type { LeaseAnswer } from "../../api/upgrade-cluster.ts";

export const DURATIONS_MS = {
  write: 3_000,
  controllerRestart: 90_000,
  workerRestart: 20_000,
  join: 20_000,
  reboot: 40_000,
  nodeGrace: 40_000,
};
/** No check can be relied on to see a failure that is more recent than this. */
const UNNOTICED_FAILURE_MS = 60_000;

export const K0S_VERSION = "v1.36.3+k0s.2";

export interface StoredDocument {
  readonly text: string;
  readonly document: Document;
}

export type ModelOperation = { -readonly [K in keyof Operation]: Operation[K] };

export interface DataDisk {
  /** What a node reads from the disk. Undefined once a first boot has deleted or used it. */
  found?: SurvivingDatastore | undefined;
  /** The choices that came with the last document. */
  prefer?: RestorePreferences | undefined;
  /** Present while the first boot has stopped. Only then is the disk mounted, so that a plan can read it. */
  conflict?: RestoreConflict | undefined;
  isUsed?: boolean;
}

export interface Machine {
  /** The machine's name in the cluster file. Its successor has the same name. */
  readonly name: string;
  host: string;
  /** The address from the previous router. The cluster uses it until the machine has switched. */
  kept?: { readonly address: string; isInUse: boolean } | undefined;
  /** The boot in which the machine got a new address, if it runs pods. */
  movedInBoot?: number | undefined;
  fingerprint: string;
  readonly machineId: string;
  isOn: boolean;
  /** True if the machine runs, but neither cctl nor a new machine can reach it. */
  isCutOff?: boolean;
  /** Present if /var/lib/k0s is on a disk that outlives the system disk. */
  readonly dataDisk?: DataDisk | undefined;
  isClaimed: boolean;
  isInService: boolean;
  /** Set for a release without revocable kubeconfigs. */
  hasOnlyEmergencyKey?: true;
  /** Undefined if the machine does not report it. */
  k0sVersion: string | undefined;
  /** The time at which k0s stopped. Absent while it runs. */
  stoppedAtMs: number | undefined;
  /** The last confirmed document. */
  stored: StoredDocument | undefined;
  /** The document whose files are written, while its operation is open. */
  written: StoredDocument | undefined;
  readonly secrets: Map<string, string>;
  meshKey: string | undefined;
  /** The backup that the first boot restores. `upload` is what the machine has received of it since it started. */
  restore?: {
    readonly name: string;
    readonly sha256: string;
    readonly clusterId: string;
    readonly k0sConsent: string | undefined;
    upload?: Uint8Array | "accepted" | undefined;
    isFinished?: true;
  };
  /** The node's own record of when it got its data, which the real functions write and read. */
  readonly meta: Map<string, string>;
  /** Present on a spare that rehearses a restore, and `rehearsalUpload` once it has the backup for that. */
  rehearsal?: RehearsalStatus;
  rehearsalUpload?: Uint8Array;
  hubKey?: string | undefined;
  /** The version that runs, the one that was downloaded, and the one in the other slot. */
  readonly releases: { running: string; offered?: string; staged?: string | undefined };
  /** With `unrenewable`, k0s does not start again after the renewal. */
  kubeletCertificate: "valid" | "expiring" | "expired" | "unrenewable";
  operations: ModelOperation[];
  /** Delivers a confirmation or a cancellation to the change that awaits one. Resolves when that has ended. */
  decide: ((isConfirmed: boolean) => Promise<void>) | undefined;
  /** Finishes or rolls back at the next start what a power loss interrupted. */
  recover: (() => void) | undefined;
  bootCount: number;
  /** Each open connection adds the function that breaks it. */
  readonly connections: Set<() => void>;
}

export interface ModelEvent {
  readonly machine: Machine;
  readonly kind: string;
  /** True for the direct effect of a request, and false for what a machine did later or by itself. */
  readonly isRequested: boolean;
}

export interface Cluster {
  readonly time: SimulatedTime;
  readonly machines: Machine[];
  readonly etcd: Set<Machine>;
  readonly nodes: Map<string, KubernetesNode<Machine>>;
  readonly events: ModelEvent[];
  /** The invariants that were broken, as sentences. */
  readonly violations: string[];
  /** The last time at which a controller went down without a request. */
  failedAtMs: number;
  /** How often cctl has been started. */
  runCount: number;
  keyCount: number;
  lease?: LeaseAnswer | undefined;
  /** The files in the bucket. */
  readonly bucket: Map<string, Uint8Array>;
  /** The file that a backup on request gives. */
  nextBackup?: Uint8Array | undefined;
  readonly ledger: Ledger<Machine>;
}

export const createCluster = (): Cluster => ({
  time: createSimulatedTime(),
  machines: [],
  etcd: new Set(),
  nodes: new Map(),
  bucket: new Map(),
  ledger: createLedger(),
  events: [],
  violations: [],
  failedAtMs: -Infinity,
  runCount: 0,
  keyCount: 0,
});

/** Returns 32 bytes in base64 that no other call returns. */
export const createKey = (cluster: Cluster): string =>
  Buffer.from(sha256Of(String((cluster.keyCount += 1))), "hex").toString("base64");

export const createFingerprint = (cluster: Cluster): string => `SHA256:${createKey(cluster).replace("=", "")}`;

/** Adds a blank machine that is on and claimed. */
export function addMachine(cluster: Cluster, name: string): Machine {
  const number = cluster.machines.length;
  const host = `127.77.${Math.floor(number / 200)}.${10 + (number % 200)}`;
  const machine: Machine = {
    name,
    host,
    machineId: host,
    fingerprint: createFingerprint(cluster),
    isOn: true,
    isClaimed: true,
    isInService: false,
    k0sVersion: K0S_VERSION,
    stoppedAtMs: -Infinity,
    stored: undefined,
    written: undefined,
    secrets: new Map(),
    meta: new Map(),
    meshKey: undefined,
    releases: { running: "1" },
    kubeletCertificate: "valid",
    operations: [],
    decide: undefined,
    recover: undefined,
    bootCount: 0,
    connections: new Set(),
  };
  cluster.machines.push(machine);
  return machine;
}

export const formatMac = ({ name }: Machine): string => `52:54:00:00:00:${name.slice(1).padStart(2, "0")}`;

export const isK0sUp = ({ stoppedAtMs }: Machine): boolean => stoppedAtMs === undefined;

export const isMember = ({ etcd, nodes }: Cluster, machine: Machine): boolean =>
  etcd.has(machine) || nodes.get(machine.name)?.machine === machine;

export const hasQuorum = ({ etcd }: Cluster): boolean => [...etcd].filter(isK0sUp).length * 2 > etcd.size;

export const isNodeReady = ({ time }: Cluster, { stoppedAtMs }: Machine): boolean =>
  stoppedAtMs === undefined || time.nowMs() - stoppedAtMs < DURATIONS_MS.nodeGrace;

export const findOpenOperation = ({ operations }: Machine): ModelOperation | undefined =>
  operations.find(({ phase }) => phase === "running" || phase === "awaiting-confirmation");

export const listTaints = ({ document }: StoredDocument): readonly string[] =>
  document.node.taints.map(({ key, effect }) => `${key}:${effect}`);

/** Lists what must change for the machine's Node to have these taints. Only a controller may change a worker's. */
export function diffTaints(
  { nodes }: Cluster,
  name: string,
  wanted: readonly string[],
): readonly KubernetesNodeChange[] {
  const taints = nodes.get(name)?.taints ?? wanted;
  const change = { kind: "taint", needsController: true } as const;
  return [
    ...wanted.filter((text) => !taints.includes(text)).map((text) => ({ ...change, action: "set" as const, text })),
    ...taints.filter((text) => !wanted.includes(text)).map((text) => ({ ...change, action: "remove" as const, text })),
  ];
}

export function stopK0s({ time }: Cluster, machine: Machine): void {
  machine.stoppedAtMs ??= time.nowMs();
}

export function noteFailure(cluster: Cluster, machine: Machine): void {
  if (cluster.etcd.has(machine)) cluster.failedAtMs = cluster.time.nowMs();
}

/** Makes a change that cctl requested, and records a violation if it costs etcd its quorum. */
export function watchQuorum(cluster: Cluster, action: string, change: () => void): void {
  const hadQuorum = hasQuorum(cluster);
  change();
  const couldKnow = cluster.time.nowMs() - cluster.failedAtMs > UNNOTICED_FAILURE_MS;
  if (hadQuorum && !hasQuorum(cluster) && couldKnow) cluster.violations.push(`etcd lost its quorum through ${action}`);
}

/** Lets the machine work for a while. If it loses power meanwhile, the calling task never continues. */
export async function work({ time }: Cluster, machine: Machine, ms: number, signal?: AbortSignal): Promise<void> {
  const { bootCount } = machine;
  await time.sleep(ms, signal);
  if (machine.bootCount !== bootCount) await hang();
}

export function powerOff(cluster: Cluster, machine: Machine): void {
  noteFailure(cluster, machine);
  stopK0s(cluster, machine);
  machine.isOn = false;
  machine.bootCount += 1;
  machine.decide = undefined;
  if (machine.restore !== undefined) machine.restore.upload = undefined;
  for (const disconnect of machine.connections) disconnect();
}

export function powerOn(machine: Machine): void {
  if (machine.isOn) return;
  machine.isOn = true;
  if (machine.isInService) machine.stoppedAtMs = undefined;
  machine.recover?.();
}

/** The chart of this version has an image that does not exist, so Helm rolls back to the good one. */
export const ADDON_VERSIONS = { good: "1.0.0", broken: "9.9.0" } as const;

export const hasBrokenAddon = ({ stored }: Machine): boolean =>
  stored?.document.addons[0]?.version === ADDON_VERSIONS.broken;
