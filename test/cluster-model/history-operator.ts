/** Plays the operator of a history, who first tries with `--yes`, and then follows the hints truthfully. */
import { APPLY_COMMAND, type ClusterFile, writeClusterFile } from "./cluster-file.ts";
import { type Machine, hasQuorum, powerOff } from "./cluster.ts";
import type { Dice } from "./dice.ts";
import { listViolations } from "./invariants.ts";
import { backUpCluster } from "./lost-site.ts";
import { type ChooseFault, type ProcessResult, type Site, runProcess } from "./process.ts";
import {
  type Task,
  checkBackupChoice,
  doesEvidenceAgree,
  listBreaches,
  listExtraWrites,
  listOwnBackups,
  listStarts,
  startTask,
} from "./restore-rule.ts";

/** Each hint adds one flag, or has the operator do one thing. */
const MAX_RUNS = 12;

export interface Operator {
  readonly site: Site;
  readonly file: ClusterFile;
  readonly dice: Dice;
  /** What happened, for the message of a failure. */
  readonly story: string[];
  /** The flags of the commands that have succeeded. */
  readonly shellHistory: string[];
}

export function failWith({ story }: Operator, violations: readonly string[]): never {
  throw new Error([...story, "", "Violations:", ...new Set(violations)].join("\n"));
}

export async function run(operator: Operator, task: Task, flags: string, fault?: ChooseFault): Promise<ProcessResult> {
  const { site, file, story } = operator;
  const { cluster } = site;
  const command = `${APPLY_COMMAND} ${flags}`.trim();
  writeClusterFile(site, file);
  const result = await runProcess(site, `${command} --yes`, fault);
  story.push(`$ cctl ${command} --yes`, `${result.output}[${result.status}]`);
  task.runs.push({ ...result, command });
  // The model reports every second cluster, but the rule has to excuse one of which nothing could know.
  const others = listViolations({ ...result, command, cluster, file }).filter((one) => !one.endsWith("was running it"));
  const violations = [...listBreaches(task), ...others];
  if (violations.length > 0) failWith(operator, violations);
  if (result.status === 0) operator.shellHistory.push(flags);
  return result;
}

/** Applies the file to a cluster that runs, or creates one. */
export async function apply(operator: Operator, firstFlags = ""): Promise<void> {
  const task = startTask(operator.site, operator.file);
  let flags: string | undefined = firstFlags;
  for (let count = 0; count < MAX_RUNS && flags !== undefined; count += 1) {
    const { status, output } = await run(operator, task, flags);
    if (status === 0) return;
    const record = /want to start again, delete (\S+)/.exec(output)?.[1];
    const startOver = /to start over without its data, pass (--prefer \S+)/.exec(output)?.[1];
    if (record !== undefined) await operator.site.operator.files.remove(record);
    else if (startOver !== undefined) flags = `${flags} ${startOver}`.trim();
    else flags = chooseSide(task, flags, output);
  }
  failWith(operator, ["no hint leads anywhere"]);
}

/** A rehearsal changes only its spare, and takes the backup that a restore would take. */
export async function rehearse(operator: Operator, spare: Machine): Promise<void> {
  const { site, file, story } = operator;
  // The machines of the original are not contacted, so they are no evidence.
  const task = { ...startTask(site, file), hasSurvivor: false };
  const command = `${APPLY_COMMAND} --restore --rehearse ${spare.host} --yes`;
  writeClusterFile(site, file);
  const { status, output, requests } = await runProcess(site, command);
  story.push(`$ cctl ${command}`, `${output}[${status}]`);
  const backups = [...site.cluster.ledger.backups];
  const taken = backups.find(([, { atMs }]) => atMs === Date.parse(spare.rehearsal?.backupAt ?? ""));
  const checks = {
    "a rehearsal contacted the original": requests.some(({ machine }) => machine !== spare),
    "a rehearsal changed a cluster's record": startTask(site, file).records !== task.records,
    "a false conflict: the evidence agrees": status !== 0 && doesEvidenceAgree(task),
  };
  const violations = [
    ...Object.entries(checks).flatMap(([violation, isFound]) => (isFound ? violation : [])),
    ...(taken === undefined ? [] : checkBackupChoice(task, ...taken)),
  ];
  if (violations.length > 0) failWith(operator, violations);
}

/** Restores the lost site, from `olderBackup` if that is given. Returns false if the site's data is gone. */
export async function restore(operator: Operator, olderBackup?: string): Promise<boolean> {
  const { site, file, dice } = operator;
  const task = startTask(site, file);
  const { clusterId } = task.wanted;
  let flags: string | undefined = olderBackup === undefined ? "--restore" : `--restore --backup ${olderBackup}`;
  let writesUntilKill = dice.chance(20) ? 1 + dice.below(8) : Infinity;
  const kill: ChooseFault = ({ isWrite }) => (isWrite && (writesUntilKill -= 1) === 0 ? "kill-after" : undefined);
  for (let count = 0; count < MAX_RUNS && flags !== undefined; count += 1) {
    const isEasy = olderBackup === undefined && doesEvidenceAgree(task);
    const { status, output } = await run(operator, task, flags, kill);
    if (status === 0) return checkOutcome(operator, task, olderBackup);
    if (status === "killed") continue;
    const backupCount = site.cluster.bucket.size;
    const checked: string | undefined = await checkMachines(operator, flags, output);
    if (checked === undefined && isEasy) failWith(operator, ["a false conflict: the evidence agrees"]);
    flags = checked ?? chooseSide(task, flags, output);
    // The operator has just made a better backup than the one that they chose.
    if (site.cluster.bucket.size > backupCount && olderBackup === undefined)
      flags = flags?.replace(/ --backup \S+/, "");
  }
  // Without a backup of the site, or after a start with another cluster's, only a reset of the machines leads on.
  const isForeign = file.entries.some(({ machine }) => (machine.restore?.clusterId ?? clusterId) !== clusterId);
  if (listOwnBackups(task).length === 0 || isForeign) return false;
  return failWith(operator, ["no hint leads anywhere"]);
}

function checkOutcome(operator: Operator, task: Task, olderBackup: string | undefined): boolean {
  const data = listStarts(task).find(({ kind }) => kind !== "join")?.data;
  if (data === undefined) failWith(operator, ["exit status 0, but nothing was restored"]);
  // The rule has excused this, because nothing showed that the backup was another cluster's.
  if (data.clusterId !== task.wanted.clusterId) return false;
  // k0s cannot start on the disk of one of several etcd members, so the operator can only agree to its deletion.
  const copies = [...listOwnBackups(task).map(([, backup]) => backup), ...task.wholeDatastores];
  const missing = new Set(copies.flatMap((copy) => listExtraWrites(task, copy, data)));
  if (missing.size > 0 && olderBackup === undefined)
    failWith(operator, [`the hints led to a cluster without the surviving writes ${[...missing].join(", ")}`]);
  return true;
}

/** Follows the hints about machines. Returns the next flags, or undefined if there is no such hint. */
async function checkMachines(operator: Operator, flags: string, output: string): Promise<string | undefined> {
  const { site, file, story } = operator;
  const listed = new Set(file.entries.map(({ machine }) => machine));
  const findOld = (names: string | undefined): readonly Machine[] =>
    site.cluster.machines.filter(
      (one) =>
        one.isOn && one.isInService && !one.rehearsal && !listed.has(one) && names?.split(/\W+/).includes(one.name),
    );
  const silent = /--powered-off (\S+)$/m.exec(output)?.[1];
  const running = findOld(/the old cluster is still running: (.*)/.exec(output)?.[1] ?? silent);
  if (running.length > 0 && hasQuorum(site.cluster))
    story.push(`# the old cluster still runs, and is backed up: ${await backUpCluster(site, file, {}, running[0])}`);
  for (const machine of running) {
    story.push(`# the old ${machine.name} is powered off`);
    powerOff(site.cluster, machine);
  }
  if (silent !== undefined) return `${flags} --powered-off ${silent}`;
  if (running.length > 0) return flags;
  const [worker] = findOld(/(m\d+) is still running, with newer data/.exec(output)?.[1]);
  const entry = file.entries.find(({ machine }) => machine.name === worker?.name);
  if (worker !== undefined && entry !== undefined) {
    story.push(`# the old ${worker.name} is put back into the file`);
    entry.machine = worker;
    return flags;
  }
  const [unknown] = findOld(/(m\d+) is still running, but .*\n.*power it off/.exec(output)?.[1]);
  if (unknown !== undefined) {
    story.push(`# the old ${unknown.name} is powered off`);
    powerOff(site.cluster, unknown);
    return flags;
  }
  const gone = output.match(/(?<=is permanently gone: .*)--remove m\d+/g);
  return gone === null ? undefined : [flags, ...gone].join(" ");
}

/** Chooses the printed side with the newest data. Returns the next flags, or undefined if no side was printed. */
function chooseSide(task: Task, flags: string, output: string): string | undefined {
  const version = /to keep that, set its version to (\S+)/.exec(output)?.[1];
  if (version !== undefined) {
    task.file.addonVersion = version;
    return flags;
  }
  const choices = output.match(/(?<=add --prefer )\w+:datastore=\w+/g) ?? [];
  if (choices.length > 0) return chooseDatastore(task, flags, choices);
  const printed = listOwnBackups(task).filter(([name]) => output.includes(name));
  const countWrites = (data: (typeof printed)[number][1]): number => listExtraWrites(task, data).length;
  const [name] = printed.toSorted(([, a], [, b]) => countWrites(a) - countWrites(b)).at(-1) ?? [];
  if (name !== undefined && /--backup NAME/.test(output) && !flags.includes("--backup"))
    return `${flags} --backup ${name}`;
  return undefined;
}

/** The operator keeps a disk's datastore if it is newer than the backup, and never gives one up for foreign data. */
function chooseDatastore(task: Task, flags: string, choices: readonly string[]): string | undefined {
  const [machine, data] = [...task.disks].find(([{ name }]) => choices[0]?.startsWith(`${name}:`)) ?? [];
  const backup = task.cluster.ledger.backups.get(machine?.restore?.name ?? "");
  if (backup !== undefined && backup.clusterId !== task.wanted.clusterId) return undefined;
  const isNewer = data !== undefined && listExtraWrites(task, data, backup).length > 0;
  const choice =
    choices.find((one) => one.endsWith("=disk") === isNewer) ?? choices.find((one) => !one.endsWith("=disk"));
  return `${flags} --prefer ${choice}`;
}
