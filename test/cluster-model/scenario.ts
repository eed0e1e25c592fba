/** Plays an operator who edits a cluster's file at random, applies it with bad luck, and then follows the hints. */
import {
  APPLY_COMMAND,
  type ClusterFile,
  type Entry,
  ROLES,
  SETTINGS,
  createClusterFile,
  writeClusterFile,
} from "./cluster-file.ts";
import {
  type Machine,
  findOpenOperation,
  isK0sUp,
  isMember,
  noteFailure,
  powerOff,
  powerOn,
  stopK0s,
  ADDON_VERSIONS,
} from "./cluster.ts";
import { type Dice, createDice } from "./dice.ts";
import { listViolations, readFlag, describeCircumstances } from "./invariants.ts";
import {
  type ChooseFault,
  type Fault,
  type ProcessResult,
  type Site,
  createSite,
  enrollMachines,
  runProcess,
} from "./process.ts";
import { MAINTENANCE, type Maintenance } from "./maintenance.ts";
import { backUpCluster, replaceMachines } from "./lost-site.ts";
import { prepareNewRouter } from "./new-router.ts";

const ROUNDS = 4;
/** Each hint may add one flag, or have the operator start the machines that are down. */
const MAX_RUNS_TO_CONVERGE = 7;
const STOPPING_FAULTS: readonly Fault[] = ["kill-before", "kill-after", "kill-after", "ctrl-c"];
const NETWORK_FAULTS: readonly Fault[] = ["lost-request", "lost-response", "lost-response", "error"];
const REPAIR_HINT = /powered on|bring the unresponsive|start (them|m\d|a controller|the controllers)|cctl status/;

interface Scenario {
  readonly site: Site;
  readonly file: ClusterFile;
  readonly dice: Dice;
  /** What the operator did and saw, for the message of a failure. */
  readonly story: string[];
  /** The machines that never start again. */
  readonly lost: Set<Machine>;
  command: string;
  /** Set while the command is not `cluster apply`. */
  maintenance?: Maintenance;
  /** The circumstances in which the last run without a fault failed. */
  failedIn?: string;
}

/** Plays one cluster's life. Throws at the first broken invariant, with the whole story. */
export async function playScenario(seed: string): Promise<void> {
  const dice = createDice(seed);
  const file = createClusterFile([], { hasMesh: dice.chance(50), hasVip: dice.chance(30) });
  if (dice.chance(35)) file.addonVersion = ADDON_VERSIONS.good;
  const site = await createSite();
  const story = [`mesh: ${file.hasMesh}, virtual IP: ${file.hasVip}`];
  const scenario: Scenario = { site, file, dice, story, lost: new Set(), command: APPLY_COMMAND };
  for (let count = dice.pick([1, 2, 3, 3, 3, 3, 4, 5]) ?? 1; count > 0; count -= 1)
    await addEntry(scenario, dice.chance(40) ? "controller+worker" : "controller");
  for (let count = dice.below(3); count > 0; count -= 1) await addEntry(scenario, "worker");
  if (dice.chance(25)) await runWithBadLuck(scenario);
  await converge(scenario);
  for (let round = 0; round < ROUNDS; round += 1) {
    scenario.command = `${APPLY_COMMAND}${dice.chance(30) ? " --parallel 1" : ""}`;
    const edited = new Set<string>();
    for (let count = 1 + dice.below(3); count > 0; count -= 1) await editFile(scenario, edited);
    if (dice.chance(40)) takeDown(scenario);
    else if (dice.chance(25)) skipRunningMachine(scenario, edited);
    for (let count = dice.pick([0, 1, 1, 1, 2]) ?? 0; count > 0; count -= 1) {
      await runWithBadLuck(scenario);
      if (dice.chance(30)) await editFile(scenario, edited);
    }
    await converge(scenario);
    if (readFlag(scenario.command, "skip").length === 0) continue;
    repair(scenario);
    await converge(scenario);
  }
  scenario.command = APPLY_COMMAND;
  if (repair(scenario)) await converge(scenario);
  const { events, output } = await run(scenario);
  if (events.length > 0 || !output.includes(": no change;")) failWith(scenario, ["a further run found work to do"]);
  if (file.addonVersion !== undefined) await failAddonUpgrade(scenario);
  const { renewal, upgrade, names, vrrp, registry } = MAINTENANCE;
  const rotation = dice.pick([file.hasVip ? vrrp : names, ...(file.revisions.registry > 0 ? [registry] : [])]) ?? names;
  await moveToNewRouter(scenario);
  await restoreLostSite(scenario);
  for (const prepare of [renewal, rotation, upgrade]) await maintain(scenario, prepare(site, file));
}

/** The site gets a router with another subnet. Without the flag, a hint has to name it. */
async function moveToNewRouter(scenario: Scenario): Promise<void> {
  const { site, file, dice, story } = scenario;
  await prepareNewRouter(site, file);
  story.push("# the router is replaced");
  scenario.command = `${APPLY_COMMAND}${dice.chance(80) ? " --move all" : ""}`;
  if (dice.chance(30)) editSetting(scenario);
  if (dice.chance(30)) await runWhileControllerDies(scenario);
  for (let count = dice.below(3); count > 0; count -= 1) {
    await runWithBadLuck(scenario);
    if (!dice.chance(40)) continue;
    story.push("# the site loses power");
    for (const { machine } of file.entries) powerOff(site.cluster, machine);
    repair(scenario);
  }
  await converge(scenario);
  if (repair(scenario)) await converge(scenario);
}

/** All controllers and some workers are lost. The model itself notices a second cluster, empty or restored. */
async function restoreLostSite(scenario: Scenario): Promise<void> {
  const { site, file, dice, story, lost } = scenario;
  await backUpCluster(site, file);
  const gone = file.entries.filter(({ role }) => role !== "worker" || dice.chance(60));
  const old = gone.map(({ machine }) => machine);
  const controllers = gone.filter(({ role }) => role !== "worker");
  const survivor = dice.chance(40) ? dice.pick(controllers) : undefined;
  const overlooked = survivor?.machine;
  await replaceMachines(site, gone, survivor);
  for (const machine of old) lost.add(machine);
  story.push(
    `# ${old.map(({ name }) => name).join(", ")} are lost${overlooked ? `, but ${overlooked.name} still runs` : ""}`,
  );
  scenario.command = `${APPLY_COMMAND} --restore --powered-off ${controllers.map(({ machine }) => machine.name).join(",")}`;
  if (overlooked !== undefined) {
    if ((await run(scenario)).events.length > 0) failWith(scenario, ["a restore started beside a running controller"]);
    powerOff(site.cluster, overlooked);
  }
  for (let count = 1 + dice.below(3); count > 0; count -= 1) await runWithBadLuck(scenario);
  await converge(scenario);
  if (![...site.cluster.etcd].some(({ restore }) => restore !== undefined))
    failWith(scenario, ["nothing was restored"]);
}

/** The invariants allow neither the upgrade nor its rerun to succeed. */
async function failAddonUpgrade(scenario: Scenario): Promise<void> {
  scenario.file.addonVersion = ADDON_VERSIONS.broken;
  scenario.command = `${APPLY_COMMAND} --timeout 10s`;
  await run(scenario);
  await run(scenario);
  scenario.file.addonVersion = ADDON_VERSIONS.good;
  await converge(scenario);
}

async function maintain(scenario: Scenario, maintenance: Maintenance): Promise<void> {
  const { time } = scenario.site.cluster;
  [scenario.maintenance, scenario.command] = [maintenance, maintenance.command];
  if (scenario.dice.chance(25)) takeDown(scenario);
  await (scenario.dice.chance(50) ? runWithBadLuck(scenario) : runWhileControllerDies(scenario));
  const { status } = await run(scenario);
  repair(scenario);
  await time.runUntil(time.sleep(120 * 60_000));
  if (status !== 0 && (await run(scenario)).status !== 0) failWith(scenario, ["no success after the repair"]);
}

/** A controller whose turn comes late dies during the first restart, so only the quorum check can prevent the second. */
async function runWhileControllerDies(scenario: Scenario): Promise<void> {
  const { cluster } = scenario.site;
  const members = [...cluster.etcd];
  let hasStruck = false;
  await run(scenario, ({ machine, route, isWrite }) => {
    const victim = members.at(machine === members[0] ? -1 : 0);
    if (hasStruck || victim === undefined || !isWrite || !/(config|certificate|apply)$/.test(route)) return undefined;
    hasStruck = true;
    scenario.story.push(`# ${victim.name} loses power`);
    powerOff(cluster, victim);
    return undefined;
  });
}

function failWith({ story }: Scenario, violations: readonly string[]): never {
  throw new Error(`${[...story, "", "Violations:", ...new Set(violations)].join("\n")}`);
}

async function addEntry({ site, file, story }: Scenario, role: Entry["role"]): Promise<void> {
  const name = `m${site.cluster.machines.length + 1}`;
  for (const machine of await enrollMachines(site, [name])) file.entries.push({ machine, role });
  story.push(`# add ${name} as ${role}`);
}

/** The settings that restart controllers put the quorum at risk, so they are edited most often. */
function editSetting({ file, dice, story }: Scenario): void {
  const setting = dice.pick(dice.chance(40) ? (["altName", "patch"] as const) : SETTINGS) ?? "time";
  file.revisions[setting] += 1;
  story.push(`# edit ${setting}`);
}

/** Makes an edit after which the cluster can still be saved. `edited` has the machines that this round has edited. */
async function editFile(scenario: Scenario, edited: Set<string>): Promise<void> {
  const { site, file, dice, story, lost } = scenario;
  const { etcd } = site.cluster;
  const kind = dice.pick(["setting", "setting", "setting", "setting", "add", "remove", "replace", "role"]);
  const kept = file.entries.filter(({ machine }) => isMember(site.cluster, machine) && !edited.has(machine.name));
  const keptControllers = kept.filter(({ machine }) => etcd.has(machine));
  const entry = dice.pick(kept.filter((one) => keptControllers.length > 1 || !etcd.has(one.machine)));
  if (kind === "add" && file.entries.length < 7) return addEntry(scenario, dice.pick(ROLES) ?? "worker");
  if (entry === undefined || kind === "setting" || kind === "add") return editSetting(scenario);
  const { machine } = entry;
  const { name } = machine;
  edited.add(name);
  scenario.command = withoutSkip(scenario.command);
  if (kind === "remove") file.entries = file.entries.filter((other) => other !== entry);
  else if (kind === "role") entry.role = dice.pick(ROLES.filter((role) => role !== entry.role)) ?? "worker";
  else entry.machine = (await enrollMachines(site, [name]))[0] ?? machine;
  // Without the flag, a hint has to name it.
  if (dice.chance(80)) scenario.command += ` --${kind === "remove" ? kind : "replace"} ${name}`;
  // The controllers that stay must be a quorum by themselves, in whichever order the others leave.
  const canBeLost = !etcd.has(machine) || (keptControllers.length - 1) * 2 > etcd.size;
  const isLost = kind !== "role" && canBeLost && dice.chance(50);
  if (isLost) {
    lost.add(machine);
    powerOff(site.cluster, machine);
  }
  story.push(`# ${kind} ${name}${kind === "role" ? ` becomes ${entry.role}` : ""}${isLost ? ", which is dead" : ""}`);
}

/** Powers a machine off or stops its k0s, until the operator repairs it. */
function takeDown({ site: { cluster }, dice, story }: Scenario): void {
  const machine = dice.pick(cluster.machines.filter((one) => one.isOn && isMember(cluster, one)));
  if (machine === undefined) return;
  const isK0sOnly = dice.chance(30) && findOpenOperation(machine) === undefined;
  story.push(`# ${machine.name} ${isK0sOnly ? "has its k0s stopped" : "loses power"}`);
  if (!isK0sOnly) return powerOff(cluster, machine);
  noteFailure(cluster, machine);
  stopK0s(cluster, machine);
}

function skipRunningMachine(scenario: Scenario, edited: ReadonlySet<string>): void {
  const { file, dice } = scenario;
  const name = dice.pick(file.entries.filter(({ machine }) => !edited.has(machine.name)))?.machine.name;
  if (name !== undefined && file.entries.length > 1) scenario.command += ` --skip ${name}`;
}

const withoutSkip = (command: string): string => command.replaceAll(/ --skip \S+/g, "");

/** Starts what is down and can be started. Returns false if there is nothing of the kind. */
function repair(scenario: Scenario): boolean {
  const { site, lost, story } = scenario;
  const down = site.cluster.machines.filter(
    (one) => !lost.has(one) && (!one.isOn || (one.isInService && !isK0sUp(one) && !findOpenOperation(one))),
  );
  for (const machine of down) {
    machine.isOn = false;
    powerOn(machine);
    story.push(`# start ${machine.name}`);
  }
  const before = scenario.command;
  scenario.command = withoutSkip(before);
  return down.length > 0 || scenario.command !== before;
}

async function run(scenario: Scenario, chooseFault?: ChooseFault): Promise<ProcessResult> {
  const { site, file, story, command, dice } = scenario;
  const { time } = site.cluster;
  // The operator comes back at once, a little later, or after unconfirmed changes have rolled back.
  const pauseMinutes = dice.pick([0, 0, 2, 2, 120]) ?? 0;
  await time.runUntil(time.sleep(pauseMinutes * 60_000));
  writeClusterFile(site, file);
  story.push(`$ cctl ${command}  # ${pauseMinutes} min later`);
  const before = describeCircumstances(command, site.cluster, file);
  const result = await runProcess(site, `${command} --yes`, chooseFault);
  story.push(`${result.output}[${result.status}]`);
  const { maintenance, failedIn } = scenario;
  const { cluster } = site;
  const violations = [...(maintenance ? cluster.violations : listViolations({ ...result, command, cluster, file }))];
  if (result.status === 0 && maintenance?.isDone() === false) violations.push("exit status 0, but work remains");
  if (result.status === 0 && failedIn === describeCircumstances(command, cluster, file))
    violations.push("a rerun turned a failure into a success without a change");
  if (result.status !== 0 && chooseFault === undefined) scenario.failedIn = before;
  return violations.length === 0 ? result : failWith(scenario, violations);
}

/** Most requests are queries, so the moment of the bad luck is counted from a write. */
async function runWithBadLuck(scenario: Scenario): Promise<void> {
  const { dice, story } = scenario;
  let writesLeft = dice.pick([0, 1, 1, 2, 2, 3, 3, 4, 5, 6, 8]) ?? 0;
  let requestsLeft = writesLeft === 0 ? dice.below(40) : (dice.pick([0, 0, 0, 1, 2, 4]) ?? 0);
  const kind = dice.pick(["stop", "stop", "stop", "network", "network", "network", "death"]);
  let percent = 0;
  await run(scenario, ({ machine, route, isWrite }) => {
    if (isWrite) writesLeft -= 1;
    const isDue = writesLeft <= 0 && (requestsLeft -= 1) === -1;
    if (isDue && kind === "death") {
      takeDown(scenario);
      return undefined;
    }
    if (isDue && kind === "network") percent = dice.pick([0, 10, 40]) ?? 0;
    if (!isDue && (percent === 0 || !dice.chance(percent))) return undefined;
    const fault = dice.pick(kind === "stop" ? STOPPING_FAULTS : NETWORK_FAULTS);
    if (story.length < 500) story.push(`# ${fault}: ${route} on ${machine.name}`);
    return fault;
  });
}

/** Runs the command without faults, and does what its hints say, until it succeeds. */
async function converge(scenario: Scenario): Promise<void> {
  for (let count = 0; count < MAX_RUNS_TO_CONVERGE; count += 1) {
    const first = await run(scenario);
    // A CI job retries without reading the hint.
    const { status, output } = first.status !== 0 && scenario.dice.chance(20) ? await run(scenario) : first;
    const hinted = [...output.matchAll(/cctl (cluster apply -f cluster\.yaml[^`;\n]*)/g)].at(-1)?.[1];
    if (status === 0 && hinted === undefined) return;
    const wouldSkipAgain = scenario.command.includes("--skip");
    if (hinted !== undefined && !(wouldSkipAgain && status !== 0 && /timed out waiting/.test(output)))
      scenario.command = hinted;
    else if (!(REPAIR_HINT.test(output) && repair(scenario)) && !/run the same command again/.test(output))
      failWith(scenario, ["no hint leads anywhere"]);
  }
  failWith(scenario, [`no success after ${MAX_RUNS_TO_CONVERGE} runs without a fault`]);
}
