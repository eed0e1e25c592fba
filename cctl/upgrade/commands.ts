/** Defines `cctl upgrade` and `cctl rollback`, and parses their command lines. */
import { parseDuration } from "../../config/values/duration.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { TRIAL_HEALTH_TIMEOUT_SECONDS } from "../../api/upgrade.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import {
  hasYamlExtension,
  notEnrolledError,
  requireRightMachines,
  selectNodes,
  type SelectedNodes,
} from "../nodes/cluster-nodes.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes, clusterFileFlag, globalFlagSpecs } from "../cli/context.ts";
import { readParallelFlag } from "../engine/parallel.ts";
import { formatUpgradeStatus } from "./output.ts";
import { fetchUpgradeStatus } from "./check.ts";
import type { UpgradeCommandOptions } from "./model.ts";
import { runUpgradeChain } from "./chain.ts";
import { findReleaseDirectory, isLocalDirectory } from "./release-directory.ts";
import { runUpgradeRollout } from "./rollout.ts";

const STAGE_FLAGS: readonly FlagSpec[] = [
  { name: "stage-only", help: "Write the release to the other slot without booting it" },
  { name: "kubernetes", help: "Allow upgrades to the next minor version of Kubernetes" },
  { name: "retry-failed", help: "Allow a release that previously failed on the node" },
  { name: "allow-downgrade", help: "Allow a release that is older than the running one" },
  { name: "change-variant", help: "Allow another image variant than the running one" },
  { name: "allow-missing-images", help: "Allow a k0s whose images are not in the node's image bundles" },
];
const TRIAL_FLAGS: readonly FlagSpec[] = [
  { name: "dry-run", help: "Run the checks and show the plan without writing a slot" },
  { name: "settle", value: "DURATION", help: "Wait this long for the release to become healthy (default 15m)" },
  {
    name: "via",
    value: "ADDR",
    isRepeatable: true,
    help: "Reach the cluster through this controller, which is not changed",
  },
  { name: "no-drain", help: "Reboot without draining the node's pods" },
  { name: "ignore-cluster", help: "Skip the Lease, drain and controller checks (for a broken cluster)" },
];

export const upgradeCommands: readonly CctlCommand[] = [
  {
    words: ["upgrade"],
    operands: "[ADDR…] [FILE|DIR|URL]",
    summary: "Upgrade nodes to a bundle, a directory's newest release or the staged one",
    advice: ["With a release directory or its URL, the nodes go through every release that is needed."],
    example: "cctl upgrade c1 c2 c3 w1 corium-0.3.0-amd64.raucb",
    flags: [
      clusterFileFlag,
      ...TRIAL_FLAGS,
      ...STAGE_FLAGS,
      { name: "parallel", value: "N", help: "Drain and reboot up to this many workers at a time (default 1)" },
      { name: "no-backup", help: "Skip the backup before a Kubernetes minor version upgrade" },
      { name: "kernel-args", help: "Keep the release, and reboot with the kernel arguments of the node's document" },
      { name: "status", help: "Show the running, staged, previous and failed releases" },
    ],
    run: upgrade,
  },
  {
    words: ["rollback"],
    operands: "ADDR",
    summary: "Roll a node back to its previous release",
    example: "cctl rollback node1 --dry-run",
    flags: TRIAL_FLAGS,
    run: (context, args) => changeRelease(context, args, "rollback"),
  },
];

/** Checks whether an operand is a bundle. No node address or name contains a slash or ends in `.raucb`. */
const isBundle = (operand: string): boolean => operand.includes("/") || operand.endsWith(".raucb");

/** With `--file`, an operand cannot be a node, so a directory is recognized without a slash too. */
async function withDirectorySlash(
  context: CctlContext,
  { positionals, flags }: ParsedArguments,
): Promise<readonly string[]> {
  const [only, ...others] = positionals;
  if (!flags.has("file") || only === undefined || others.length > 0 || isBundle(only)) return positionals;
  return (await isLocalDirectory(context, only)) ? [`${only}/`] : positionals;
}

async function upgrade(context: CctlContext, given: ParsedArguments): Promise<Result<number, AppError>> {
  const { flags } = given;
  const positionals = await withDirectorySlash(context, given);
  const usage = "cctl upgrade ADDR… BUNDLE, or cctl upgrade -f CLUSTER-FILE BUNDLE";
  if (flags.get("file")?.endsWith(".raucb") === true)
    return fail("usage", "--file takes a cluster file; give the bundle as the last argument", { hint: usage });
  if (positionals.length === 0 && !flags.has("file"))
    return fail("usage", "missing argument: upgrade requires nodes or a cluster file", { hint: usage });
  // A cluster file's path may contain a slash too, but a bundle is never the first operand unless --file is given.
  const last = positionals.at(-1) ?? "";
  const isLastClusterFile = positionals.length === 1 && !flags.has("file") && hasYamlExtension(last);
  const bundle = isBundle(last) && !isLastClusterFile ? [last] : [];
  const selected = await selectNodes(context, {
    flags,
    positionals: positionals.slice(0, positionals.length - bundle.length),
  });
  if (!selected.ok) return selected;
  const { nodes, notEnrolled } = selected.value;
  const args = { ...given, positionals: [...nodes, ...bundle] };
  const missing = notEnrolled && notEnrolledError(notEnrolled.names, notEnrolled.path);
  if (flags.has("status")) {
    const checked = await requireRightMachines(context, selected.value);
    return checked.ok ? printUpgradeStatus(context, args, missing) : checked;
  }
  if (missing !== undefined) {
    const hint = `${missing.hint}; or list the nodes to upgrade instead of the file`;
    return err({ ...missing, message: `${missing.message}; no node was changed`, hint });
  }
  return changeRelease(context, args, flags.has("kernel-args") ? "kernelArgs" : "apply", selected.value);
}

async function changeRelease(
  context: CctlContext,
  args: ParsedArguments,
  way: UpgradeCommandOptions["way"],
  selected: SelectedNodes = { nodes: args.positionals },
): Promise<Result<number, AppError>> {
  const options = parseUpgradeOptions(args, way);
  if (!options.ok) return options;
  const { bundle } = options.value;
  const directory =
    bundle === undefined ? ok(undefined) : await findReleaseDirectory(context, bundle, selected.file?.cluster);
  if (!directory.ok) return directory;
  if (directory.value !== undefined)
    return runUpgradeChain(context, args, { options: options.value, selected, directory: directory.value });
  const result = await runUpgradeRollout(context, options.value, selected);
  return result.ok ? ok(cctlExitCodes.done) : result;
}

function parseUpgradeOptions(
  { positionals, flags, repeated }: ParsedArguments,
  way: UpgradeCommandOptions["way"],
): Result<UpgradeCommandOptions, AppError> {
  const last = positionals.at(-1) ?? "";
  const bundle = way === "apply" && isBundle(last) ? last : undefined;
  const addresses = bundle === undefined ? positionals : positionals.slice(0, -1);
  const hint =
    "usage: cctl upgrade ADDR… FILE|DIR|URL; FILE must end in .raucb or contain a slash, and DIR must contain a slash";
  if (way === "apply" && (addresses.length === 0 || addresses.some(isBundle))) {
    return fail("usage", "upgrade expects one or more nodes, followed by at most one bundle", { hint });
  }
  if (way === "kernelArgs" && addresses.some(isBundle))
    return fail("usage", "--kernel-args cannot be combined with a bundle", {
      hint: "run the two changes one after the other",
    });
  if (flags.has("via") && flags.has("ignore-cluster"))
    return fail("usage", "--via cannot be combined with --ignore-cluster");
  const flagWithoutBundle = STAGE_FLAGS.find(({ name }) => bundle === undefined && flags.has(name));
  if (flagWithoutBundle !== undefined) return fail("usage", `--${flagWithoutBundle.name} requires a bundle`, { hint });
  const settle = flags.get("settle");
  const { least, usual, most } = TRIAL_HEALTH_TIMEOUT_SECONDS;
  const settleSeconds = settle === undefined ? usual : (parseDuration(settle) ?? 0) / 1000;
  if (settleSeconds < least || settleSeconds > most) {
    return fail(
      "usage",
      `invalid --settle '${settle}': expected a duration from ${least}s to ${most / 3600}h, such as 15m`,
    );
  }
  const parallel = readParallelFlag(flags);
  if (!parallel.ok) return parallel;
  return ok({
    way,
    addresses,
    via: repeated?.get("via") ?? [],
    ...(bundle === undefined ? {} : { bundle }),
    consent: {
      ...(flags.has("kubernetes") ? { kubernetes: true } : {}),
      ...(flags.has("retry-failed") ? { retryFailed: true } : {}),
      ...(flags.has("allow-downgrade") ? { allowDowngrade: true } : {}),
      ...(flags.has("change-variant") ? { changeVariant: true } : {}),
      ...(flags.has("allow-missing-images") ? { allowMissingImages: true } : {}),
    },
    trial: { ...(settle !== undefined && { settleSeconds }), ...(flags.has("no-backup") && { skipBackup: true }) },
    isDryRun: flags.has("dry-run"),
    isStageOnly: flags.has("stage-only"),
    mayDrain: !flags.has("no-drain"),
    parallel: parallel.value ?? 1,
    isClusterIgnored: flags.has("ignore-cluster"),
  });
}

/** Prints each node's upgrade status. An unreachable node, such as one that is rebooting, does not hide the others. */
async function printUpgradeStatus(
  context: CctlContext,
  { positionals, flags }: ParsedArguments,
  notEnrolled: AppError | undefined,
): Promise<Result<number, AppError>> {
  const isAllowedFlag = (flag: string): boolean =>
    flag === "status" || flag === "file" || globalFlagSpecs.some(({ name }) => name === flag);
  if (positionals.some(isBundle) || ![...flags.keys()].every(isAllowedFlag)) {
    return fail("usage", "upgrade --status accepts only nodes, not a bundle or other flags");
  }
  const errors: AppError[] = [];
  for (const address of positionals) {
    const client = await createNodeClient(context, address);
    if (!client.ok) return client;
    const { label } = client.value;
    const response = await fetchUpgradeStatus(client.value);
    if (!response.ok) errors.push(response.error);
    else if (context.output === "text") context.io.out(formatUpgradeStatus(response.value, label));
    else printJsonOrYaml(context, response.value);
  }
  if (notEnrolled !== undefined) errors.push(notEnrolled);
  const [first, ...others] = errors;
  if (first === undefined) return ok(cctlExitCodes.done);
  return {
    ok: false,
    error: { ...first, details: [...(first.details ?? []), ...others.map(({ message }) => message)] },
  };
}
