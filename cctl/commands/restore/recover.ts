/**
 * Implements `cctl cluster recover`, which backs up a controller that has lost quorum and restores that backup onto it.
 * The restore makes it the only member, rolls back if it fails, and fences the other controllers if they return.
 */
import type { RestoreAnswer } from "../../../api/restore.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { readBackupKey } from "../../cli/backup-key.ts";
import type { CctlCommand, CctlContext } from "../../cli/context.ts";
import { refuseExistingFile, takeVerifiedBackup } from "../../actions/backup.ts";
import { createNodeClient } from "../../client/client.ts";
import { printRestoredGrants } from "../../actions/restored-grants.ts";
import { findVolumeCopies } from "../../actions/find-volume-copies.ts";
import { followOperation } from "../../shell/follow.ts";
import { printIfText } from "../../shell/print-response.ts";
import { escapeControlChars } from "../../output/printable.ts";
import type { StrandedVolume } from "../../output/stranded-volumes.ts";
import { findManagedNodes } from "../../store/managed-nodes.ts";
import { formatRecoveryNextSteps, formatRecoveryPlan } from "./output.ts";
import { POWERED_OFF_FLAG, readPoweredOffFlag } from "./powered-off.ts";
import {
  checkAllNamedPoweredOff,
  checkNamesAreMembers,
  checkNoControllerRuns,
  formatRecoverCommand,
  hasQuorumFailure,
} from "./recover-guards.ts";
import { findRunningControllers, type Survivor } from "./survey.ts";
import { uploadBackup, verifyAndDecrypt } from "./upload.ts";
import { parseWorkloadTimeout, waitForWorkload, WORKLOAD_TIMEOUT_FLAG } from "./wait.ts";
import { runChange } from "../../shell/change.ts";

export const clusterRecoverCommand: CctlCommand = {
  words: ["cluster", "recover"],
  operands: "ADDR",
  summary: "Rebuild a cluster that has lost quorum from one surviving controller",
  example: "cctl cluster recover node1 --powered-off node2,node3",
  flags: [
    POWERED_OFF_FLAG,
    { name: "backup-file", value: "FILE", help: "Save the old data to FILE (default: in the current directory)" },
    WORKLOAD_TIMEOUT_FLAG,
    { name: "dry-run", help: "Check the other controllers and show the plan" },
  ],
  run: recoverCluster,
};

async function recoverCluster(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { positionals, flags } = args;
  const timeoutMs = parseWorkloadTimeout(flags);
  if (!timeoutMs.ok) return timeoutMs;
  const file = flags.get("backup-file");
  const available = file === undefined ? ok(undefined) : await refuseExistingFile(context, file, "--backup-file");
  if (!available.ok) return available;
  const inspected = await inspectSurvivor(context, positionals[0] ?? "");
  if (!inspected.ok) return inspected;
  const survivor = inspected.value;
  const { client, status, others } = survivor;
  const poweredOff = readPoweredOffFlag(args);
  const named = checkNamesAreMembers(survivor, poweredOff);
  const alone = named.ok ? await requireNoControllerRuns(context, survivor) : named;
  if (!alone.ok) return alone;
  const lookup = { controllers: [survivor], readKey: readBackupKey };
  const volumes = survivor.volumes && (await findVolumeCopies(context, lookup, survivor.volumes));
  const summary = {
    hostname: status.hostname,
    former: others.map(({ name, address }) => ({ name, address })),
    volumes,
  };
  // A dry run needs no confirmation, and is how the operator learns the names. An incomplete list still fails it.
  const isPreview = flags.has("dry-run") && poweredOff.length === 0;
  const off = isPreview ? ok(undefined) : checkAllNamedPoweredOff(survivor, poweredOff);
  const next = flags.has("dry-run") ? `Next: ${escapeControlChars(formatRecoverCommand(survivor))}\n` : "";
  return runChange(context, args, {
    text: formatRecoveryPlan(survivor, volumes) + next,
    data: { status: off.ok ? "planned" : "refused", ...summary },
    error: off.ok ? undefined : off.error,
    question: `Make ${client.name} the only controller`,
    async execute() {
      const saved = await saveOldData(context, survivor, file);
      if (!saved.ok) return saved;
      const restored = await restoreOwnBackup(context, survivor, saved.value);
      if (!restored.ok) return restored;
      const managed = await findManagedNodes(context, [client.pin]);
      return ok({
        text: formatRecoveryNextSteps(survivor, restored.value, managed.ok && managed.value.length > 0),
        data: { status: "restored", ...summary, file: saved.value },
        async finish() {
          await printRestoredGrants(context, client);
          return waitForWorkload(context, client, restored.value, timeoutMs.value);
        },
      });
    },
  });
}

interface SurvivorWithVolumes extends Survivor {
  /** The volumes of the other controllers, as the survivor last saw them. Undefined if it has no list. */
  readonly volumes: readonly StrandedVolume[] | undefined;
}

/** Fails unless the node is one of several etcd members and has no quorum. */
async function inspectSurvivor(context: CctlContext, node: string): Promise<Result<SurvivorWithVolumes, AppError>> {
  const created = await createNodeClient(context, node);
  if (!created.ok) return created;
  const client = created.value;
  printIfText(context, `checking ${client.name} and the other controllers for quorum; this can take a minute\n`);
  const [status, quorum] = await Promise.all([client.get("/v1/node"), client.get("/v1/restore/quorum")]);
  if (!status.ok) return status;
  if (!quorum.ok) return quorum;
  const { hasQuorum, members } = quorum.value.json;
  if (hasQuorum) return hasQuorumFailure(client);
  const others = members.filter(({ isSelf }) => !isSelf);
  const volumes = quorum.value.json.volumes
    ?.filter((volume) => others.some(({ name }) => name.toLowerCase() === volume.node))
    .map((volume): StrandedVolume => ({ ...volume, copy: "unknown" }));
  if (others.length > 0) return ok({ client, status: status.value.json, others, volumes });
  return fail("last-controller", `${client.name} is already the only etcd member; nothing was changed`, {
    hint: `run \`cctl status ${client.name}\` to see why its etcd does not work`,
  });
}

async function requireNoControllerRuns(context: CctlContext, survivor: Survivor): Promise<Result<void, AppError>> {
  const running = await findRunningControllers(context, survivor);
  return running.ok ? checkNoControllerRuns(survivor, running.value) : running;
}

/** Downloads and verifies a backup of the survivor, and returns the path of its file. */
async function saveOldData(
  context: CctlContext,
  { client }: Survivor,
  file: string | undefined,
): Promise<Result<string, AppError>> {
  const backup = await takeVerifiedBackup(context, client, { file });
  if (!backup.ok) return backup;
  printIfText(context, `saved a copy of the old data as ${escapeControlChars(backup.value.file)}\n`);
  return backup.value.manifest.withoutQuorum === true ? ok(backup.value.file) : hasQuorumFailure(client);
}

async function restoreOwnBackup(
  context: CctlContext,
  survivor: Survivor,
  file: string,
): Promise<Result<RestoreAnswer, AppError>> {
  const { client } = survivor;
  const backup = await verifyAndDecrypt(context, file);
  const sha256 = backup.ok ? await uploadBackup(client, file, backup.value.plaintext) : backup;
  if (!sha256.ok) return sha256;
  // A controller may have come back during the prompt or the transfers. The node checks its own side again too.
  const alone = await requireNoControllerRuns(context, survivor);
  const started = alone.ok ? await client.post("/v1/restore", { sha256: sha256.value }) : alone;
  if (!started.ok) return started;
  const { operation } = started.value.json;
  if (operation === undefined) return fail("protocol", `${client.label} did not name the restore's operation`);
  const followed = await followOperation(context, client, operation);
  return followed.ok ? ok(started.value.json) : followed;
}
