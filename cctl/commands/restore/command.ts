/**
 * Implements `cctl restore`. It decrypts a backup locally, shows what will be lost, prompts, and follows the restore
 * until the workload runs.
 */
import type { RestoreBody } from "../../../api/restore.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { refuseIfStaleControllersReachable } from "../../../api/messages/stale-controllers.ts";
import { printRestoredGrants } from "../../client/restored-grants.ts";
import { requireUserConfirmation } from "../../client/confirmation-prompt.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { type NodeClient, createNodeClient } from "../../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../../cli/context.ts";
import { readValidatedDocument } from "../../cli/document-file.ts";
import { followOperation, listOperations, waitForNewBootstrap } from "../../client/follow.ts";
import { printResponse, printResponseUnlessText } from "../../client/print-response.ts";
import { sendRecoveryKeyIfNeeded } from "../../client/recovery-key.ts";
import { readClusterRecords } from "../../store/cluster-record.ts";
import { isManagedMachine } from "../../store/managed-nodes.ts";
import { CLUSTER_APPLY_NEXT_STEP, formatRejoinInstructions, formatRestorePlan } from "./output.ts";
import { uploadBackup, verifyAndDecrypt } from "./upload.ts";
import { parseWorkloadTimeout, waitForWorkload, WORKLOAD_TIMEOUT_FLAG } from "./wait.ts";

/** The time a slow machine may need from receiving its document to starting the first-boot operation. */
const FIRST_BOOT_START_TIMEOUT_MS = 5 * 60_000;

export const restoreCommand: CctlCommand = {
  words: ["restore"],
  operands: "ADDR FILE",
  summary: "Restore a backup on its own node or on a machine awaiting a document",
  example: "cctl restore node1 node1.tar.age --dry-run",
  flags: [
    { name: "config", value: "FILE", help: "Use this document instead of the backup's (unconfigured machines only)" },
    { name: "key", value: "FILE", help: "Decrypt with this age key file (default: your backup key)" },
    WORKLOAD_TIMEOUT_FLAG,
    { name: "dry-run", help: "Show what would be lost and which nodes must be powered off" },
  ],
  run: restore,
};

async function restore(
  context: CctlContext,
  { positionals, flags }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const [node = "", file = ""] = positionals;
  const timeoutMs = parseWorkloadTimeout(flags);
  if (!timeoutMs.ok) return timeoutMs;
  const plaintext = await verifyAndDecrypt(context, file, flags.get("key"));
  if (!plaintext.ok) return plaintext;
  const config = flags.get("config");
  const document = config === undefined ? undefined : await readValidatedDocument(context, config, "new node");
  if (document?.ok === false) return document;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const sent = await uploadBackup(client.value, file, plaintext.value);
  if (!sent.ok) return sent;

  const body: RestoreBody = {
    sha256: sent.value,
    ...(document === undefined ? {} : { document: document.value.text }),
  };
  const planned = await client.value.post("/v1/restore?dryRun=true", body);
  if (!planned.ok) return fail(planned.error.code, `cannot restore ${file}`, { cause: planned.error });
  const plan = planned.value.json;
  const isText = context.output === "text";
  if (isText) context.io.out(formatRestorePlan(client.value.label, plan, context.clock.nowMs()));
  // A new machine has another fingerprint, so the backup's names are all that leads to the record.
  const records = await readClusterRecords(context, plan.backup.cluster);
  const isFileManaged =
    records.ok && records.value.some(({ record }) => isManagedMachine(record, plan.backup.hostname));
  if (flags.has("dry-run")) {
    printResponse(context, planned.value, () => formatRejoinInstructions(node, plan, isFileManaged));
    return ok(cctlExitCodes.done);
  }
  const noStaleControllers = refuseIfStaleControllersReachable(plan.former.filter(({ isAnswering }) => isAnswering));
  if (!noStaleControllers.ok) return noStaleControllers;
  const agreed = await requireUserConfirmation(
    context,
    `Restore cluster ${plan.backup.cluster} to its state at ${plan.backup.at}`,
  );
  if (!agreed.ok) return agreed;

  const keySent = await sendRecoveryKeyIfNeeded(context, client.value, body.document);
  if (!keySent.ok) return keySent;
  const before = await listOperations(client.value);
  if (!before.ok) return before;
  const started = await client.value.post("/v1/restore", body);
  if (!started.ok) return started;
  printResponseUnlessText(context, started.value);
  const answer = started.value.json;
  const knownIds = before.value.map(({ id }) => id);
  const id =
    answer.operation === undefined
      ? await waitForFirstBootOperation(context, client.value, knownIds)
      : ok(answer.operation);
  const followed = id.ok ? await followOperation(context, client.value, id.value) : id;
  if (!followed.ok) return followed;
  if (isText)
    context.io.out(`restored: the cluster is responding\n${formatRejoinInstructions(node, answer, isFileManaged)}`);
  await printRestoredGrants(context, client.value);
  const running = await waitForWorkload(context, client.value, answer, timeoutMs.value);
  // Workers that are missing may be just what the file has to bring back.
  if (isText && isFileManaged) context.io.out(CLUSTER_APPLY_NEXT_STEP);
  return running.ok ? ok(cctlExitCodes.done) : running;
}

/** Waits for the first-boot operation, which a different process on the node starts, and returns its ID. */
async function waitForFirstBootOperation(
  context: CctlContext,
  client: NodeClient,
  knownIds: readonly string[],
): Promise<Result<string, AppError>> {
  const id = await waitForNewBootstrap(context, client, knownIds, FIRST_BOOT_START_TIMEOUT_MS);
  if (id !== undefined) return ok(id);
  return fail("not-begun", `${client.label} received the backup, but its first-boot setup was not seen to start`, {
    hint: `run \`cctl status ${client.name}\` to see what the node is waiting for`,
  });
}
