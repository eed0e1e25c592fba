/** Compares what one run of `cctl cluster apply` printed with what happened in the model. */
import { type ClusterFile, listDifferences } from "./cluster-file.ts";
import {
  type Cluster,
  type Machine,
  findOpenOperation,
  isK0sUp,
  isMember,
  hasBrokenAddon,
  isNodeReady,
} from "./cluster.ts";
import type { ProcessResult } from "./process.ts";

export interface FinishedRun extends ProcessResult {
  readonly command: string;
  readonly cluster: Cluster;
  readonly file: ClusterFile;
}

/** What the record may say about a machine that has received each kind of request. */
const ADMISSIONS: Readonly<Record<string, RegExp>> = {
  "configuration sent": /configuration/,
  "configuration confirmed": /configuration (applied|not confirmed)/,
  "shared settings sent": /k0s settings/,
  "shared settings confirmed": /k0s settings (applied|unknown|failed|rolled back before)/,
  "move sent": /move/,
  "move confirmed": /move/,
  "backup requested": /backup/,
  "reboot sent": /reboot/,
  "release sent": /old address/,
  canceled: /roll(ed|s) back/,
  "secrets sent": /secrets/,
  "first document sent": /its document|(joined|created|restored) the cluster/,
  "restore prepared": /the backup|its document|restored the cluster/,
  "backup sent": /its document|restored the cluster/,
  "token sent": /its document|joined the cluster/,
  "cordon sent": /cordoned|drained/,
  "drain sent": /cordoned|drained/,
  "taints sent": /taints/,
  "reset sent": /reset/,
  "removal sent": /removed|removal/,
};

/** The event that must have happened for each definite statement of the record. */
const CLAIMS: readonly (readonly [RegExp, string])[] = [
  [/^configuration applied$/, "configuration applied"],
  [/k0s settings applied$/, "shared settings applied"],
  [/(configuration|change|settings) (failed and was )?rolled back(?! if the request arrived)/, "rolled back"],
  [/^move to .* done$/, "move applied"],
  [/^old address released$/, "released"],
  [/^secrets stored$/, "secrets stored"],
  [/^(joined|created) the cluster$|^restored the cluster/, "joined"],
  [/^taints updated$/, "taints updated"],
  [/^cordoned$/, "cordoned"],
  [/^drained$/, "drained"],
  [/^reset started$/, "reset sent"],
  [/^reset$/, "reset"],
];

export const readFlag = (command: string, flag: string): readonly string[] =>
  [...command.matchAll(new RegExp(`--${flag} (\\S+)`, "g"))].flatMap(([, names = ""]) => names.split(","));

export const listViolations = (run: FinishedRun): readonly string[] => [
  ...run.cluster.violations,
  ...checkOnlyPlannedChanges(run),
  ...(run.status === "killed" ? [] : checkRecord(run)),
  ...(run.status === 0 && !run.command.includes("--dry-run") ? checkSuccess(run) : []),
];

function* checkOnlyPlannedChanges({ command, events, output, requests, file }: FinishedRun): Iterable<string> {
  const leaving = [...readFlag(command, "remove"), ...readFlag(command, "replace")];
  for (const name of readFlag(command, "skip")) {
    const skipped = file.entries.find(({ machine }) => machine.name === name)?.machine;
    if (requests.some(({ machine }) => machine === skipped)) yield `${name} was skipped, but got a request`;
  }
  for (const { machine, kind, outputLength, isRequested } of events) {
    const plan = output.slice(0, outputLength).split("plan for cluster").at(-1) ?? "";
    const steps = /^steps:\n((?: {2}\d+\. .*\n)+)/m.exec(plan)?.[1] ?? "";
    if (kind === "reset without a drain" && new RegExp(`\\. drain .*\\b${machine.name}\\b`).test(steps))
      yield `${machine.name} was reset before the drain in the plan`;
    if (!isRequested) continue;
    if (!steps.split(/[\s,:]+/).includes(machine.name) || command.includes("--dry-run"))
      yield `${machine.name}: ${kind}, although no step of the plan names it`;
    const isLost = command.includes("--restore") && !machine.isOn;
    if (/^(reset|removal|drain|cordon)/.test(kind) && !leaving.includes(machine.name) && !isLost)
      yield `${machine.name}: ${kind}, although no flag names it`;
  }
}

function* checkRecord({ output, events, cluster }: FinishedRun): Iterable<string> {
  const lastLines = output.slice(output.search(/^(cctl: (?!note|warning)|cluster shop: )/m));
  const record = new Map<string, string[]>();
  for (const [, labels = "", outcome = ""] of lastLines.matchAll(/^ {2}((?:(?:the old )?m\d+(?:, )?)+): (.*)$/gm)) {
    for (const name of labels.match(/m\d+/g) ?? []) record.set(name, [...(record.get(name) ?? []), outcome]);
  }
  for (const { machine, kind } of events.filter(({ isRequested }) => isRequested)) {
    const outcome = record.get(machine.name)?.join("; ") ?? "";
    if (ADMISSIONS[kind]?.test(outcome) !== true) yield `${machine.name}: ${kind}, but the record says "${outcome}"`;
  }
  for (const [name, outcomes] of record) {
    const happened = new Set(events.flatMap(({ machine, kind }) => (machine.name === name ? kind : [])));
    for (const claim of outcomes.flatMap((outcome) => outcome.split("; "))) {
      const needed = CLAIMS.find(([pattern]) => pattern.test(claim))?.[1];
      if (needed !== undefined && !happened.has(needed)) yield `${name}: the record wrongly says "${claim}"`;
      const remains = cluster.machines.some((one) => one.name === name && isMember(cluster, one));
      if (claim === "removed from the cluster" && remains && !happened.has("joined"))
        yield `${name}: the record wrongly says "${claim}"`;
    }
  }
}

function* checkSuccess({ command, cluster, file, output }: FinishedRun): Iterable<string> {
  const skipped = readFlag(command, "skip");
  const entries = file.entries.filter(({ machine }) => !skipped.includes(machine.name));
  const keysOf = (machines: readonly Machine[]): readonly string[] => machines.flatMap(({ meshKey }) => meshKey ?? []);
  const removed = cluster.machines.filter(({ name }) => readFlag(command, "remove").includes(name));
  for (const machine of removed) if (isMember(cluster, machine)) yield `${machine.name} is still a member`;
  for (const entry of entries) {
    const { machine, role } = entry;
    const peers = machine.stored?.document.wireguard[0]?.peers.map(({ publicKey }) => publicKey) ?? [];
    const others = entries.flatMap((other) => (other === entry ? [] : other.machine));
    const checks = {
      "is not in service": !machine.isInService || !isMember(cluster, machine),
      "has the wrong place in etcd": cluster.etcd.has(machine) !== (role !== "worker"),
      "has an open operation": findOpenOperation(machine) !== undefined,
      "is down": !isK0sUp(machine) && machine.isOn,
      "keeps its old address": machine.kept !== undefined,
      "has a failed add-on": hasBrokenAddon(machine),
      "lacks a mesh peer": keysOf(others).some((key) => !peers.includes(key)),
      "has a removed mesh peer": keysOf(removed).some((key) => peers.includes(key)),
      "has another VRRP password": others.some(
        ({ secrets }) => new Set([secrets, machine.secrets].flatMap((each) => each.get("vrrp") ?? [])).size > 1,
      ),
    };
    const problems = Object.entries(checks).flatMap(([problem, isFound]) => (isFound ? problem : []));
    for (const problem of [...problems, ...listDifferences(cluster, file, entry).map((name) => `differs in ${name}`)])
      yield `exit status 0, but ${machine.name} ${problem}`;
  }
  const result = /^cluster shop: .* the file(?:, but (.+) (?:is|are) degraded)?$/m.exec(output);
  if (result === null) yield "exit status 0 without a result";
  const named = new Set(result?.[1]?.split(", "));
  const warned = new Set(output.match(/^m\d+(?=: warning: .*: failed; )/gm));
  if (named.symmetricDifference(warned).size > 0) yield "the result does not name the machines with failed checks";
}

/** Describes everything that may turn a failure into a success. Every change of a machine adds an event. */
export function describeCircumstances(command: string, cluster: Cluster, file: ClusterFile): string {
  const machines = cluster.machines.map((one) => [one.isOn, isK0sUp(one), isNodeReady(cluster, one)]);
  const entries = file.entries.map(({ machine, role }) => [machine.host, role]);
  return JSON.stringify([
    command,
    { ...file, entries },
    machines,
    cluster.nodes.size,
    cluster.etcd.size,
    cluster.events.length,
  ]);
}
