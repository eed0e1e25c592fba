/** Generates the life of a site: writes, backups, growth, disasters and restores. restore-rule.ts checks every run. */
import { openCctlStore } from "../../cctl/store/store.ts";
import { API_PORT } from "../../api/wire.ts";
import { runCctl } from "../support/run-cctl.ts";
import { type Entry, createClusterFile } from "./cluster-file.ts";
import { type Cluster, type Machine, addMachine, powerOff, powerOn } from "./cluster.ts";
import { moveDataDisk } from "./data-disk.ts";
import { createDice } from "./dice.ts";
import { type Operator, apply, rehearse, restore, run } from "./history-operator.ts";
import { type Data, createEmptyData } from "./ledger.ts";
import { recordWrite } from "./record-writes.ts";
import { backUpCluster, backUpOtherSite } from "./lost-site.ts";
import { STORE_DIRECTORY, createSite } from "./process.ts";
import { listOwnBackups, startTask } from "./restore-rule.ts";

const HOUR_MS = 3_600_000;

/** A copy of the operator's store, and what the cluster file said at the time. */
interface Safe {
  readonly store: ReadonlyMap<string, string>;
  readonly entries: readonly Entry[];
  readonly addonVersion: string;
}

interface History extends Operator {
  /** The store before it knew any machine. */
  readonly keysOnly: Safe["store"];
  safe?: Safe;
  otherSite?: Data;
  /** The machine of the last rehearsal. */
  spare?: Machine | undefined;
  nameCount: number;
}

type Step = (history: History) => unknown;

const EVERYDAY_STEPS: readonly Step[] = [
  grow,
  grow,
  upgradeAddon,
  fillSafe,
  replaceMachine,
  createAgain,
  shareBucket,
  rehearseOnSpare,
  switchOnOldControllers,
];

/** Plays one history. Throws at the first violation, with the whole story. */
export async function playHistory(seed: string): Promise<void> {
  const [dice, site] = [createDice(seed), await createSite()];
  const hasDataDisks = dice.chance(35);
  const file = { ...createClusterFile([]), hasDataDisks, addonVersion: "1.0.0" };
  const backupRecipient = (await runCctl(site.operator, ["backup", "key"])).out.trim();
  const history: History = {
    site,
    dice,
    file: { ...file, backupRecipient },
    story: [],
    shellHistory: [],
    keysOnly: readStore({ site }),
    nameCount: 0,
  };
  await addEntries(history, "controller", dice.pick([1, 1, 1, 3]) ?? 1);
  await addEntries(history, "worker", dice.pick([0, 0, 1]) ?? 0);
  await apply(history);
  // A site that never reaches its bucket finds only the backups of others there.
  const scheduled = dice.chance(85) ? backUp : shareBucket;
  await play(history, [fillSafe, scheduled]);
  // Each history has only some kinds of steps, which makes their rare combinations likelier.
  const kinds = [scheduled, ...EVERYDAY_STEPS.filter(() => dice.chance(45))];
  const pickSteps = (steps: readonly Step[], count: number): readonly Step[] =>
    Array.from({ length: count }, () => dice.pick(steps) ?? scheduled);
  for (let losses = dice.pick([1, 2, 2]) ?? 1; losses > 0; losses -= 1) {
    await play(history, pickSteps(kinds, dice.below(4)));
    if (dice.chance(50)) await play(history, [switchOnOldControllers]);
    if (!(await loseAndRestore(history))) return;
    await play(history, pickSteps([scheduled, scheduled, repeatCommand], dice.below(3)));
  }
}

/** Before each step, hours pass and the cluster gets a write. */
async function play(history: History, steps: readonly Step[]): Promise<void> {
  const { cluster } = history.site;
  for (const step of steps) {
    await cluster.time.runUntil(cluster.time.sleep(2 * HOUR_MS));
    history.story.push(`# write ${recordWrite(cluster)}`);
    await step(history);
  }
}

function readStore({ site: { operator } }: Pick<History, "site">): Safe["store"] {
  const paths = operator.paths().filter((path) => path.startsWith(`${STORE_DIRECTORY}/`));
  return new Map(paths.flatMap((path) => [operator.text(path)].flatMap((text) => (text ? [[path, text]] : []))));
}

async function replaceStore(history: History, store: Safe["store"]): Promise<void> {
  const { operator } = history.site;
  for (const path of readStore(history).keys()) await operator.files.remove(path);
  for (const [path, text] of store) operator.put(path, text, { mode: 0o600 });
}

/** The operator checks the fingerprint of each machine that the store does not have. */
async function trustMachines({ site: { operator }, file, spare }: History): Promise<void> {
  const store = openCctlStore(operator.files, STORE_DIRECTORY);
  const known = await store.nodes();
  const pins = [...file.entries.map(({ machine }) => machine), ...(spare ? [spare] : [])]
    .map(({ host, fingerprint }) => ({ address: `${host}:${API_PORT}`, fingerprint }))
    .filter(({ fingerprint }) => !known.ok || known.value.every((pin) => pin.fingerprint !== fingerprint));
  await store.pinAll(pins, operator.clock);
}

function buyMachine({ site, file }: History, { name }: Pick<Machine, "name">, role: Entry["role"]): Machine {
  return Object.assign(addMachine(site.cluster, name), {
    dataDisk: file.hasDataDisks === true && role !== "worker" ? {} : undefined,
  });
}

/** Returns the machine with a blank system disk, at its old address. A reset keeps its identity, and a new disk does not. */
function reinstall(history: History, old: Machine, { keepsDataDisk = false, isReset = false }): Machine {
  const { cluster } = history.site;
  const { host, dataDisk, fingerprint, machineId } = old;
  powerOff(cluster, old);
  const machine = Object.assign(addMachine(cluster, old.name), { host, dataDisk: dataDisk && {} });
  if (isReset) Object.assign(machine, { fingerprint, machineId });
  if (keepsDataDisk) moveDataDisk(cluster, old, machine);
  const data = cluster.ledger.disks.get(machine);
  cluster.ledger.disks.delete(old);
  const disk = data === undefined ? "" : `; its data disk holds writes ${data.writes.join(", ")}`;
  history.story.push(`# ${old.name} at ${host} ${isReset ? "is reset" : "gets a new system disk"}${disk}`);
  return machine;
}

/** True if the machine is off, and would start on its old data if it were repaired. */
const isBroken = ({ ledger }: Cluster, machine: Machine): boolean => !machine.isOn && ledger.disks.has(machine);

function breakDown({ site, story }: History, machine: Machine): void {
  powerOff(site.cluster, machine);
  story.push(`# ${machine.name} at ${machine.host} breaks down`);
}

async function addEntries(history: History, role: Entry["role"], count: number): Promise<void> {
  for (let added = 0; added < count; added += 1) {
    const name = `m${(history.nameCount += 1)}`;
    history.file.entries.push({ machine: buyMachine(history, { name }, role), role });
    history.story.push(`# add ${name} as ${role}`);
  }
  await trustMachines(history);
}

async function backUp({ site, file, dice, story }: History): Promise<void> {
  story.push(`# backup ${await backUpCluster(site, file, {}, dice.pick([...site.cluster.etcd]))}`);
}

async function grow(history: History): Promise<void> {
  if (history.file.entries.length > 4) return;
  const addsControllers = history.site.cluster.etcd.size < 3 && history.dice.chance(70);
  await addEntries(history, addsControllers ? "controller" : "worker", addsControllers ? 2 : 1);
  await apply(history);
}

async function upgradeAddon(history: History): Promise<void> {
  history.file.addonVersion = `${history.site.cluster.ledger.writeCount}.0.0`;
  history.story.push(`# upgrade the add-on to ${history.file.addonVersion}`);
  await apply(history);
  if (history.dice.chance(50)) await play(history, [backUp]);
}

function fillSafe(history: History): void {
  const { entries, addonVersion = "" } = history.file;
  history.safe = { store: readStore(history), entries: entries.map((entry) => ({ ...entry })), addonVersion };
  history.story.push("# the store and the file are copied to the safe");
}

async function replaceMachine(history: History): Promise<void> {
  const { site, file, dice } = history;
  const entry = dice.pick(file.entries.filter(({ role }) => role === "worker" || site.cluster.etcd.size > 2));
  if (entry === undefined) return;
  const old = entry.machine;
  breakDown(history, old);
  entry.machine = dice.chance(50)
    ? reinstall(history, old, { keepsDataDisk: true })
    : buyMachine(history, old, entry.role);
  await trustMachines(history);
  await apply(history, `--replace ${old.name}`);
}

/** The operator gives up the cluster, and creates an empty one under the same name. */
async function createAgain(history: History): Promise<void> {
  const { site, file, dice, story } = history;
  const { cluster } = site;
  story.push("# the cluster is given up, and created again");
  for (const machine of cluster.machines.filter((one) => one.isOn && one.isInService && !one.rehearsal))
    breakDown(history, machine);
  const keepsHardware = dice.chance(60);
  for (const entry of file.entries) {
    const { machine, role } = entry;
    entry.machine = keepsHardware ? reinstall(history, machine, { isReset: true }) : buyMachine(history, machine, role);
  }
  cluster.ledger.replaced.push([...cluster.etcd]);
  cluster.etcd.clear();
  cluster.nodes.clear();
  await trustMachines(history);
  await apply(history);
  if (dice.chance(70)) await play(history, [backUp]);
}

/** Another site was set up from a copy of the file, so it has the same names and the same bucket. */
async function shareBucket(history: History): Promise<void> {
  const { site, file, story } = history;
  history.otherSite ??= createEmptyData(site.cluster.ledger);
  story.push(`# another site makes the backup ${await backUpOtherSite(site, file, history.otherSite)}`);
}

async function rehearseOnSpare(history: History): Promise<void> {
  const { file, spare } = history;
  const name = file.entries[0]?.machine.name ?? "";
  history.spare = spare ? reinstall(history, spare, { isReset: true }) : buyMachine(history, { name }, "controller");
  await trustMachines(history);
  await rehearse(history, history.spare);
}

/** Repaired controllers run their old cluster where nothing fences them, and their timer makes up the missed backup. */
async function switchOnOldControllers({ site, file, dice, story }: History): Promise<void> {
  const { cluster } = site;
  const listRepaired = (members: readonly Machine[]) => members.filter((machine) => isBroken(cluster, machine));
  const members = dice.pick(cluster.ledger.replaced.filter((all) => listRepaired(all).length * 2 > all.length));
  const repaired = listRepaired(members ?? []);
  if (repaired.length === 0) return;
  for (const machine of repaired) powerOn(machine);
  const name = await backUpCluster(site, file, {}, repaired[0]);
  story.push(`# the old ${repaired.map((one) => one.name).join(", ")} run for a while, and make the backup ${name}`);
  for (const machine of repaired) powerOff(cluster, machine);
}

/** The operator repeats a command, perhaps after mistyping a worker's address as that of a blank machine. */
async function repeatCommand(history: History): Promise<void> {
  const { site, file, dice, story, shellHistory } = history;
  const flags = dice.pick(dice.chance(60) ? shellHistory.slice(-1) : shellHistory) ?? "";
  const entry = dice.chance(70) ? dice.pick(file.entries.filter(({ role }) => role === "worker")) : undefined;
  const old = entry?.machine;
  if (entry !== undefined) {
    entry.machine = buyMachine(history, entry.machine, entry.role);
    story.push(`# the file has a blank machine in the place of the running ${entry.machine.name}`);
    await trustMachines(history);
  }
  await run(history, startTask(site, file), flags);
  if (entry !== undefined && old?.isInService === true) entry.machine = old;
}

/** Returns the machine that takes the place of a lost one in the file. */
function loseMachine(history: History, { machine, role }: Entry, fate: string): Machine {
  const { site, dice, story } = history;
  if (fate === "system disk") return reinstall(history, machine, { keepsDataDisk: true });
  const spare = dice.chance(60)
    ? site.cluster.machines.find((one) => one.name === machine.name && isBroken(site.cluster, one))
    : undefined;
  if (fate === "breakdown") breakDown(history, machine);
  else
    story.push(
      `# ${machine.name} at ${machine.host} seems lost, but runs${fate === "partition" ? " unreachably" : ""}`,
    );
  machine.isCutOff = fate === "partition";
  const rehearsed = history.spare;
  if (rehearsed?.name === machine.name) {
    history.spare = undefined;
    return reinstall(history, rehearsed, { isReset: true });
  }
  if (spare === undefined) return buyMachine(history, machine, role);
  return reinstall(history, spare, dice.chance(50) ? { isReset: true } : { keepsDataDisk: true });
}

/** Returns false if the site's data is gone. */
async function loseAndRestore(history: History): Promise<boolean> {
  const { site, file, dice, story, safe } = history;
  const { cluster } = site;
  const FATES = ["breakdown", "breakdown", "system disk", "system disk", "partition", "partition", "overlooked"];
  const common = dice.pick(FATES);
  const successors = new Map<string, Machine>();
  await play(history, [() => story.push("# disaster")]);
  for (const entry of file.entries) {
    const fates =
      entry.role === "worker" ? ["breakdown", "breakdown", "breakdown", "system disk", "overlooked"] : FATES;
    const fate = (entry.role !== "worker" && dice.chance(60) ? common : dice.pick(fates)) ?? "";
    if (entry.role !== "worker" || dice.chance(70)) entry.machine = loseMachine(history, entry, fate);
    successors.set(entry.machine.name, entry.machine);
    // The other controllers may take another write before they are lost too.
    if ([...cluster.etcd].filter(({ isOn }) => isOn).length * 2 > cluster.etcd.size && dice.chance(30))
      story.push(`# write ${recordWrite(cluster)}`);
  }
  const store = dice.pick(["current", "current", "from the safe", "from the safe", "lost, apart from its keys"]);
  if (store !== "current") await replaceStore(history, (store === "from the safe" && safe?.store) || history.keysOnly);
  const isFileStale = safe !== undefined && dice.chance(store === "current" ? 25 : 60);
  if (isFileStale) {
    file.addonVersion = safe.addonVersion;
    file.entries = safe.entries.map(({ machine, role }) => ({
      machine: successors.get(machine.name) ?? buyMachine(history, machine, role),
      role,
    }));
  }
  story.push(`# the store is ${store}, and the file is ${isFileStale ? "from the safe" : "current"}`);
  await trustMachines(history);
  const older = dice.chance(12) ? dice.pick(listOwnBackups(startTask(site, file)))?.[0] : undefined;
  const isRestored = await restore(history, older);
  // In the end, somebody finds the old controllers of which nothing knew.
  for (const machine of cluster.ledger.replaced.flat().filter(({ isOn }) => isOn)) breakDown(history, machine);
  return isRestored;
}
