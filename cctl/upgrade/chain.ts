/**
 * Upgrades nodes to the newest release of a release directory, through every release that is needed on the way. It
 * stores no progress: a second run plans again from the releases that the nodes run.
 */
import { findStepBundle, isBehind } from "../../lib/bundle/index-steps.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { takeVerifiedBackup } from "../actions/backup.ts";
import { printTunnelLoss } from "../actions/tunnel-warning.ts";
import type { CctlContext } from "../cli/context.ts";
import { formatLines } from "../engine/progress.ts";
import { createChangeRecord } from "../engine/record.ts";
import { runPlan } from "../engine/run-plan.ts";
import { type Run, createRun } from "../engine/run.ts";
import type { SelectedNodes } from "../nodes/cluster-nodes.ts";
import { confirmPlan, runChange } from "../shell/change.ts";
import { type ReleasePhase, checkMinorConsent, formatHostnames, planReleasePhases } from "./chain-plan.ts";
import { planUpgradeOnEachNode, readUpgradeNode } from "./check.ts";
import { queryUpgradeCluster } from "./cluster.ts";
import { executeUpgradePhases } from "./execute.ts";
import type { PlannedUpgradeNode, RolloutProgress, UpgradeCommandOptions, UpgradeNode } from "./model.ts";
import { formatUpgradeRolloutPlan } from "./output.ts";
import { type UpgradePhase, planUpgradePhases } from "./phases.ts";
import { selectPreUpgradeBackupNodes } from "./plan.ts";
import { type ReleaseDirectory, checkLocalBundles } from "./release-directory.ts";
import { OUTCOME_LABELS, type UnplannedRollout, checkWorkerVersions, withUpgradeNodes } from "./rollout.ts";
import { type BundleSelector, isUrl } from "./select-bundle.ts";
import { readUpgradeBundleFile } from "./upload.ts";

interface ChainRequest {
  readonly options: UpgradeCommandOptions;
  readonly selected: SelectedNodes;
  readonly directory: ReleaseDirectory;
}

/** A step whose bundle every node has accepted. */
interface CheckedStep {
  readonly rollout: UnplannedRollout;
  readonly phases: readonly UpgradePhase[];
  readonly backupNodes: readonly PlannedUpgradeNode[];
  readonly text: string;
}

export async function runUpgradeChain(
  context: CctlContext,
  args: ParsedArguments,
  { options, selected, directory }: ChainRequest,
): Promise<Result<number, AppError>> {
  const bundleFlag = ["stage-only", "allow-downgrade"].find((name) => args.flags.has(name));
  if (bundleFlag !== undefined) return fail("usage", `--${bundleFlag} requires one bundle, not a release directory`);
  const { expiresAt } = directory.index;
  if (Date.parse(expiresAt) <= context.clock.nowMs())
    context.notify(
      `warning: the release index expired at ${expiresAt}; it may lack new releases or list withdrawn ones`,
    );
  const progress: RolloutProgress = { nodes: [], outcomes: new Map(), changes: createChangeRecord(), hasHold: false };
  return withUpgradeNodes(context, { options, selected, progress }, (rollout) => planAndRun(rollout, args, directory));
}

async function planAndRun(
  rollout: UnplannedRollout,
  args: ParsedArguments,
  directory: ReleaseDirectory,
): Promise<Result<number, AppError>> {
  const { options, cluster, progress } = rollout;
  const { context } = rollout.run;
  const planned = planReleasePhases(directory.index.releases, progress.nodes, cluster, options);
  if (!planned.ok) return planned;
  const phases = planned.value;
  const steps = phases.map(({ release: { version, k0sVersion }, nodes, isBackedUp }) => ({
    version,
    k0sVersion,
    nodes: nodes.map(({ label }) => label),
    backup: isBackedUp,
  }));
  const backups: string[] = [];
  const data = { steps, backups };
  const [first, last] = [phases[0], phases.at(-1)];
  if (first === undefined || last === undefined) {
    const text = "the index has no newer release, nothing to do\n";
    return runChange(context, args, { text, data, question: undefined, execute: async () => ok({ text: "", data }) });
  }
  const overview = formatOverview(phases);
  const consent = checkMinorConsent(phases, options);
  const bundles = phases.flatMap((phase) => phase.nodes.flatMap((node) => findBundle(phase, node) ?? []));
  const present = consent.ok ? await checkLocalBundles(context, directory, bundles) : consent;
  // A node can check only the release that it would install now, so the later steps are checked at their turn.
  const checked = present.ok ? await checkStep(rollout, first, directory) : present;
  if (!checked.ok) {
    await confirmPlan(context, { text: overview, question: undefined });
    return checked;
  }
  const nodes = progress.nodes.filter(({ releases }) => isBehind(releases.running, last.release));
  for (const { client, status } of nodes) printTunnelLoss(context, "reboot", client, status);
  const execute = async (run: Run, phase: ReleasePhase): Promise<Result<void, AppError>> => {
    const step = phase === first ? checked : await checkLaterStep(rollout, phase, directory);
    const saved = step.ok ? await saveBackups(run, step.value, backups) : step;
    const done = step.ok && saved.ok ? await executeStep(run, step.value, phase !== last) : saved;
    return done.ok ? done : err(describeStop(phase, done.error, progress));
  };
  // This run has a record of its own, which spans all steps.
  return runPlan({ ...rollout.run, changes: createChangeRecord() }, args, {
    phases,
    executors: { release: execute },
    text: `${overview}\n${formatStep(first, checked.value)}`,
    data,
    question: `Upgrade ${formatHostnames(nodes)} to ${last.release.version} in ${phases.length === 1 ? "one step" : `${phases.length} steps`}`,
    async finish() {
      const lines = [`upgraded to ${last.release.version}, k0s ${last.release.k0sVersion}`];
      return ok({ text: formatLines(lines), data });
    },
  });
}

const formatOverview = (phases: readonly ReleasePhase[]): string =>
  formatLines([
    ...phases.flatMap(({ steps }) => steps),
    ...(phases.some(({ isBackedUp }) => isBackedUp) ? ["each backup is saved in the current directory"] : []),
    ...(phases.some(({ changesMinor }) => changesMinor)
      ? ["a controller cannot be rolled back to an older minor version of Kubernetes"]
      : []),
  ]);

const formatStep = ({ title }: ReleasePhase, { text }: CheckedStep): string => `${title}\n${text}`;

const findBundle = ({ release }: ReleasePhase, { releases }: UpgradeNode) =>
  findStepBundle(release, releases.architecture);

function createBundleSelector(context: CctlContext, phase: ReleasePhase, { locate }: ReleaseDirectory): BundleSelector {
  const files = new Map<string, ReturnType<BundleSelector>>();
  return async (node) => {
    const bundle = findBundle(phase, node);
    if (bundle === undefined) throw new Error("the plan has a bundle for each node of a step");
    const source = locate(bundle.file);
    if (isUrl(source)) return ok({ url: source });
    const file = files.get(source) ?? readUpgradeBundleFile(context, source);
    files.set(source, file);
    return file;
  };
}

/** Sends the step's bundle to the nodes that are behind it, and plans their rollout. No slot is written. */
async function checkStep(
  rollout: UnplannedRollout,
  phase: ReleasePhase,
  directory: ReleaseDirectory,
): Promise<Result<CheckedStep, AppError>> {
  const { run, options, cluster, progress } = rollout;
  const { context } = run;
  const behind = progress.nodes.filter(({ label }) => phase.nodes.some((node) => node.label === label));
  const selectBundle = createBundleSelector(context, phase, directory);
  const checked = await planUpgradeOnEachNode(context, behind, {
    options,
    selectBundle,
    initial: [],
    consequence: "this step has changed no node",
  });
  if (!checked.ok) return checked;
  // The operator confirms what the index says, so no other release may be installed, even if it is validly signed.
  const swapped = checked.value.find((node) => {
    const [offered, listed] = [node.plan?.to ?? node.releases.running, findBundle(phase, node)];
    return (["digest", "version", "k0sVersion"] as const).some((key) => offered[key] !== listed?.[key]);
  });
  if (swapped !== undefined) {
    return fail("swapped", `the bundle ${findBundle(phase, swapped)?.file} does not match the release index`, {
      hint: "download the bundle and the index again, or run ./dev publish",
    });
  }
  progress.nodes = progress.nodes.map((node) => checked.value.find(({ label }) => label === node.label) ?? node);
  const planned = checked.value.filter((node): node is PlannedUpgradeNode => node.plan !== undefined);
  const phases = planUpgradePhases(planned, cluster?.first, options);
  const versions = checkWorkerVersions(rollout, phases);
  if (!versions.ok) return versions;
  const order = phases.flatMap(({ nodes }) => nodes);
  const backupNodes = selectPreUpgradeBackupNodes(order, cluster?.controllers ?? [], options);
  const text = formatUpgradeRolloutPlan(phases, {
    options,
    backupNodes,
    cluster: cluster?.first,
    paint: context.paint,
  });
  return ok({ rollout, phases, backupNodes, text });
}

/** Reads the nodes and the cluster again, because the step before has changed both. Then checks and shows the step. */
async function checkLaterStep(
  { run, options, cluster, progress }: UnplannedRollout,
  phase: ReleasePhase,
  directory: ReleaseDirectory,
): Promise<Result<CheckedStep, AppError>> {
  progress.outcomes.clear();
  const nodes: UpgradeNode[] = [];
  for (const { client } of progress.nodes) {
    const node = await readUpgradeNode(client);
    if (!node.ok) return node;
    nodes.push(node.value);
  }
  progress.nodes = nodes;
  const first = cluster === undefined ? ok(undefined) : await queryUpgradeCluster(run);
  if (!first.ok) return first;
  const refresh = (earlier: UpgradeNode) => nodes.find(({ label }) => label === earlier.label) ?? earlier;
  const current = cluster &&
    first.value && {
      ...cluster,
      first: first.value,
      controllers: cluster.controllers.map(refresh),
      members: cluster.members.map(refresh),
    };
  const stepRun = createRun(run.context, current?.controllers ?? [], {
    ...run,
    leader: first.value?.controlPlane.leader,
  });
  const checked = await checkStep({ run: stepRun, options, cluster: current, progress }, phase, directory);
  if (checked.ok)
    await confirmPlan(run.context, { text: `\n${formatStep(phase, checked.value)}`, question: undefined });
  return checked;
}

/**
 * A node keeps only its last few backups, and going back erases its disk. So each backup is downloaded and verified
 * before the step starts.
 */
async function saveBackups(
  { context, changes, report }: Run,
  { backupNodes }: CheckedStep,
  files: string[],
): Promise<Result<void, AppError>> {
  for (const node of backupNodes) {
    const saved = await takeVerifiedBackup(context, node.client);
    if (!saved.ok) {
      return fail(saved.error.code, `failed to back up ${node.label}`, {
        cause: saved.error,
        hint: "to upgrade without a backup to return to, pass --no-backup",
      });
    }
    const [subject, state] = [`backup of ${node.plan.from.version}`, `saved as ${saved.value.file}`];
    files.push(saved.value.file);
    changes.set(node, subject, state);
    report(node.label, `${subject} ${state}`);
  }
  return ok(undefined);
}

async function executeStep(
  { changes }: Run,
  { rollout, phases }: CheckedStep,
  isFollowed: boolean,
): Promise<Result<void, AppError>> {
  const done = await executeUpgradePhases(
    { ...rollout, backupNodes: [] },
    phases.map((phase) => (phase.kind === "one-at-a-time" && isFollowed ? { ...phase, isFollowed } : phase)),
  );
  for (const node of phases.flatMap(({ nodes }) => nodes)) {
    const [outcome, { version }] = [rollout.progress.outcomes.get(node.label), node.plan.to];
    if (outcome === "good") changes.set(node, "upgraded to", version);
    else if (outcome !== undefined) changes.set(node, `${version}:`, OUTCOME_LABELS[outcome]);
  }
  return done;
}

function describeStop({ title, release }: ReleasePhase, cause: AppError, { outcomes }: RolloutProgress): AppError {
  const flag = [...outcomes.values()].includes("back") ? " with --retry-failed" : "";
  const fix = cause.code === "interrupted" ? "" : "fix the cause, then ";
  const hint = `${fix}run the same command again${flag}; it continues from the releases that the nodes run`;
  return appError(cause.code, `the upgrade stopped in ${title}, release ${release.version}`, { cause, hint });
}
