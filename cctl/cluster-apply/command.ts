/** Declares `cctl cluster apply`, and checks its arguments before anything is sent. */
import { dirname } from "node:path";
import type { ClusterFile } from "../../config/cluster/model.ts";
import { parseDuration } from "../../config/values/duration.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { readSecretFlags, secretFlagSpec } from "../actions/secrets.ts";
import { VOLUME_DATA_FLAG, readVolumeDataFlags } from "../actions/volume-restore.ts";
import { BACKUP_KEY_FLAG } from "../cli/backup-key.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { requireParentDirectory } from "../cli/output-file.ts";
import { requireClusterFilePath, requiredClusterFileFlag } from "../cli/required-cluster-file.ts";
import { ensureOperatorCredentials } from "../commands/pki.ts";
import { createProgressReporter } from "../engine/progress.ts";
import { createChangeRecord } from "../engine/record.ts";
import { buildMediaOverlay } from "../media/overlay.ts";
import { formatMissingConsentWarning, pcr7ConsentFlag } from "../netboot/consent.ts";
import type { NetbootServer } from "../netboot/model.ts";
import { readClusterFile } from "../nodes/cluster-file.ts";
import { findClusterPins } from "../nodes/cluster-pins.ts";
import { escapeControlChars } from "../output/printable.ts";
import { readClaims } from "../store/claims.ts";
import { hasOtherRecordedMac } from "../store/cluster-select.ts";
import type { PinnedNode } from "../store/pins.ts";
import { type ApplyOptions, applyClusterFile } from "./apply-file.ts";
import { REQUEST_FLAGS, readApplyRequest } from "./flags.ts";
import { isNamedIn } from "./model.ts";
import { reportDeferredErrors } from "./plan/deferred-errors.ts";
import { rehearseOnSpare } from "./rehearse/rehearse.ts";
import { REHEARSE_FLAG, checkRehearsalFlags, resolveSpare } from "./rehearse/spare.ts";
import { reportRun } from "./report.ts";

export const clusterApplyCommand: CctlCommand = {
  words: ["cluster", "apply"],
  operands: "",
  summary: "Create or restore a cluster from its file, or make it match the file again",
  advice: [
    "To replace or move a machine, edit the file and pass --replace or --move.",
    "`cctl cluster replace` and `cctl cluster move` are for clusters without a file.",
  ],
  example: "cctl cluster apply -f cluster.yaml --dry-run",
  flags: [
    requiredClusterFileFlag,
    { name: "dry-run", help: "Claim the machines (with a new CA, if you have none) and only show the plan" },
    { name: "netboot", value: "IMAGE", help: "Boot the machines over the network from this PXE directory" },
    { name: "interface", value: "NAME", help: "Serve the network boot on this interface only" },
    pcr7ConsentFlag,
    { name: "kubeconfig", value: "FILE", help: "Write the kubeconfig here (default: CLUSTER.kubeconfig)" },
    { name: "no-kubeconfig", help: "Do not issue, write or test a kubeconfig" },
    { name: "timeout", value: "DURATION", help: "Wait this long for machines (default 1m; 30m with --netboot)" },
    { ...secretFlagSpec, help: "Send FILE to the machines that need the secret NAME (repeatable)" },
    ...REQUEST_FLAGS,
    REHEARSE_FLAG,
    { ...VOLUME_DATA_FLAG, help: "Restore a new machine's volumes: all (default), readable or none" },
    { ...BACKUP_KEY_FLAG, help: "Decrypt backups with this age key file (default: your backup key)" },
  ],
  run,
};

async function run(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { flags } = args;
  const file = requireClusterFilePath(clusterApplyCommand, flags);
  if (!file.ok) return file;
  const combinable = checkRehearsalFlags(flags, clusterApplyCommand.flags);
  if (!combinable.ok) return combinable;
  if (flags.has("netboot") !== flags.has("interface"))
    return fail("usage", "--netboot and --interface must be used together", {
      hint: "--netboot pxe-amd64 --interface eth0",
    });
  if (flags.has(pcr7ConsentFlag.name) && !flags.has("netboot"))
    return fail("usage", "--acknowledge-pcr7 needs --netboot", {
      hint: "for an ISO, use: cctl iso customize --kernel-arg corium.luks-pcr7=acknowledged",
    });
  const waitMs = parseDuration(flags.get("timeout") ?? (flags.has("netboot") ? "30m" : "1m"));
  if (waitMs === undefined) return fail("usage", "invalid --timeout: expected a duration such as 90s, 10m or 1h");
  const cluster = await readClusterFile(context, file.value, "any nodes");
  if (!cluster.ok) return cluster;
  const request = readApplyRequest(args, cluster.value, context.hasYesFlag);
  if (!request.ok) return request;
  const volumeData = readVolumeDataFlags(flags);
  if (!volumeData.ok) return volumeData;
  const options = await readOptions(context, args);
  if (!options.ok) return options;
  const secrets = await readSecretFlags(context, args);
  if (!secrets.ok) return secrets;
  // Without the key, nothing is worth booting or claiming.
  const key = request.value.restore && (await volumeData.value.readKey(context));
  if (key?.ok === false) return key;
  const bootable = await checkNetbootBeforeNewCa(context, args);
  if (!bootable.ok) return bootable;
  const credentials = await ensureOperatorCredentials(context);
  if (!credentials.ok) return credentials;
  const found = await findClusterPins(context, cluster.value, { isMoving: flags.has("move") });
  if (!found.ok) return found;
  const claims = await readClaims(context.store);
  if (!claims.ok) return claims;
  const spare = await resolveSpare(context, flags, cluster.value, found.value);
  if (!spare.ok) return spare;

  const { record, machines } = found.value;
  // A machine that a dry run has only claimed is still new.
  const isKnown = (pin: PinnedNode | undefined): boolean =>
    pin !== undefined && claims.value.every(({ fingerprint }) => fingerprint !== pin.fingerprint);
  // A rehearsal checks the file as a restore onto blank machines does.
  const isAnyMachineKnown = spare.value === undefined && machines.some(({ pin }) => isKnown(pin));
  const hasBackup = request.value.restore !== undefined || spare.value !== undefined;
  const reported = reportDeferredErrors(context, cluster.value, { isAnyMachineKnown, hasBackup });
  if (!reported.ok) return reported;
  const installedMacs = new Set(
    machines.flatMap(({ machine, pin }) => {
      // The record speaks of other hardware if the machine has a new MAC address.
      if (hasOtherRecordedMac(record.get(), machine)) return [];
      // A colleague's store has the nodes' fingerprints, but no record of the cluster.
      return (record.get().machines[machine.name]?.isDocumentSent ?? isKnown(pin)) ? (machine.mac ?? []) : [];
    }),
  );
  const wanted = spare.value
    ? [spare.value]
    : cluster.value.machines.filter((machine) => !isNamedIn(request.value.skip, machine));
  const netboot = await startNetbootIfAsked(context, args, { machines: wanted }, installedMacs);
  if (!netboot.ok) return netboot;
  const report = createProgressReporter(context, [...wanted.map(({ name }) => name), ...request.value.remove]);
  const session = {
    context,
    secretSources: { explicit: secrets.value, directory: file.value === "-" ? undefined : dirname(file.value) },
    netboot: netboot.value,
    cluster: cluster.value,
    request: request.value,
    volumeData: volumeData.value,
    record,
    plans: [],
    changes: createChangeRecord(),
    initialStatuses: new Map(),
    initialPins: new Map(machines.map(({ machine, pin }) => [machine.name, pin])),
    initialClaims: claims.value,
    expectedHubAddresses: found.value.hubAddresses,
    clients: new Map(),
    checkedBundles: new Map(),
    installedMacs,
    waitMs,
    report,
  };
  try {
    if (spare.value) return await rehearseOnSpare(session, spare.value, flags.has("timeout") ? waitMs : undefined);
    return await reportRun(session, await applyClusterFile(session, options.value));
  } finally {
    await netboot.value?.close();
  }
}

async function readOptions(context: CctlContext, { flags }: ParsedArguments): Promise<Result<ApplyOptions, AppError>> {
  const kubeconfig = flags.get("kubeconfig");
  if (kubeconfig !== undefined && flags.has("no-kubeconfig"))
    return fail("usage", "--kubeconfig cannot be combined with --no-kubeconfig");
  const writable =
    kubeconfig === undefined ? ok(undefined) : await requireParentDirectory(context, kubeconfig, "--kubeconfig");
  return writable.ok ? ok({ kubeconfig, skipsKubeconfig: flags.has("no-kubeconfig") }) : writable;
}

/** A command with a mistyped flag must not leave a new CA behind. */
async function checkNetbootBeforeNewCa(
  context: CctlContext,
  { flags }: ParsedArguments,
): Promise<Result<unknown, AppError>> {
  const [image, interfaceName] = [flags.get("netboot"), flags.get("interface")];
  if (image === undefined || interfaceName === undefined) return ok(undefined);
  const ca = await context.store.readText("ca");
  // `ensureOperatorCredentials` explains a store that cannot be read.
  if (!ca.ok || ca.value !== undefined) return ok(undefined);
  const { findNetbootResources } = await import("../netboot/netboot.main.ts");
  return findNetbootResources(context, { image, interfaceName, acknowledgesPcr7: flags.has(pcr7ConsentFlag.name) });
}

async function startNetbootIfAsked(
  context: CctlContext,
  { flags }: ParsedArguments,
  cluster: Pick<ClusterFile, "machines">,
  installedMacs: ReadonlySet<string>,
): Promise<Result<NetbootServer | undefined, AppError>> {
  const [image, interfaceName] = [flags.get("netboot"), flags.get("interface")];
  if (image === undefined || interfaceName === undefined) return ok(undefined);
  const machines = cluster.machines.flatMap(({ name, mac }) => (mac === undefined ? [] : { name, mac }));
  if (machines.length === 0) {
    return fail("usage", "--netboot boots only machines that have a mac, and none in the file has one", {
      hint: 'add the MAC address of each machine, such as mac: "52:54:00:00:00:11"',
    });
  }
  const acknowledgesPcr7 = flags.has(pcr7ConsentFlag.name);
  const newMachines = cluster.machines.filter(({ mac }) => mac !== undefined && !installedMacs.has(mac));
  const warning = acknowledgesPcr7 ? undefined : formatMissingConsentWarning(newMachines);
  if (warning !== undefined) context.io.err(warning);
  const { startNetboot } = await import("../netboot/netboot.main.ts");
  return startNetboot(context, {
    image,
    interfaceName,
    machines,
    acknowledgesPcr7,
    overlayFor: (mac) => buildMediaOverlay(context, { kind: "netboot", mac }),
    prefersDisk: (mac) => installedMacs.has(mac),
    report: (line) => context.io.err(`${escapeControlChars(line)}\n`),
  });
}
