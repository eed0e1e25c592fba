/** Commands that trigger one action on a node, such as restart, reboot, cordon, drain or retry. */
import type { BodilessPost, PathOf } from "../../api/requests.ts";
import { type AppError, fail, hasErrorCode } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { requireUserConfirmation } from "../shell/confirmation-prompt.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import { printResponse, printResponseUnlessText } from "../shell/print-response.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { followOperation } from "../shell/follow.ts";
import { POWER_OFF_CAVEAT, requestPowerOff, waitUntilNodeIsSilent } from "../actions/power-off.ts";
import { warnIfTunnelIsLost } from "../actions/tunnel-warning.ts";
import { escapeControlChars } from "../output/printable.ts";
import { K0S_UNITS } from "../../k0s/paths.ts";
import { checkUnitRestartable } from "../actions/units.ts";

const nodeFlag: FlagSpec = {
  name: "node",
  value: "NAME",
  help: "Select the Kubernetes node (default: the controller, if it runs pods)",
};

export const nodeActionCommands: readonly CctlCommand[] = [
  {
    words: ["restart"],
    operands: "ADDR [UNIT]",
    summary: "Restart k0scontroller, k0sworker or corium-firewall",
    example: "cctl restart node1 k0scontroller",
    flags: [{ name: "unit", short: "u", value: "UNIT", help: "Restart this unit (same as the UNIT argument)" }],
    values: () => ({ UNIT: K0S_UNITS }),
    run: restart,
  },
  {
    words: ["reboot"],
    operands: "ADDR",
    summary: "Reboot a node",
    example: "cctl reboot node1",
    flags: [],
    run: reboot,
  },
  {
    words: ["shutdown"],
    operands: "ADDR",
    summary: "Power off a node",
    example: "cctl shutdown node1",
    flags: [{ name: "wait", help: "Wait until the node stops responding" }],
    run: shutDown,
  },
  {
    words: ["cordon"],
    operands: "ADDR",
    summary: "Mark a node as unschedulable, through a controller",
    example: "cctl cordon c1 --node w1",
    flags: [{ name: "undo", help: "Mark the node as schedulable again (same as uncordon)" }, nodeFlag],
    run: (context, args) => cordon(context, args, args.flags.has("undo")),
  },
  {
    words: ["uncordon"],
    operands: "ADDR",
    summary: "Mark a node as schedulable again, through a controller",
    example: "cctl uncordon c1 --node w1",
    flags: [nodeFlag],
    run: (context, args) => cordon(context, args, true),
  },
  {
    words: ["drain"],
    operands: "ADDR",
    summary: "Cordon a node and evict its pods, without forcing any",
    example: "cctl drain c1 --node w1",
    flags: [nodeFlag],
    run: drain,
  },
  {
    words: ["remove-unfinished-member"],
    aliases: ["free-member"],
    operands: "ADDR",
    summary: "Remove half-joined etcd members, through a running controller",
    example: "cctl remove-unfinished-member c1",
    flags: [],
    run: freeMember,
  },
  {
    words: ["disk", "replace"],
    operands: "ADDR ARRAY",
    summary: "Replace a disk in a RAID array or the system mirror (ARRAY `system`)",
    example: "cctl disk replace node1 data --old S6PNNJ0W --new S6PNNJ0Z --dry-run",
    editsDocument: true,
    flags: [
      { name: "old", value: "SERIAL", help: "Select the disk to remove by serial number, WWN or path" },
      { name: "new", value: "SERIAL|PATH", help: "Select the replacement disk by serial number or path" },
      { name: "wipe", help: "Erase all data on the new disk" },
      { name: "dry-run", help: "Show the plan without executing it" },
    ],
    run: replaceDisk,
  },
  {
    words: ["retry"],
    operands: "ADDR [ID]",
    summary: "Resume a failed installation or bootstrap (default: the newest)",
    example: "cctl retry node1",
    flags: [{ name: "wipe-own", help: "Erase the node's own data, once, where its document allows wiping" }],
    run: retry,
  },
];

async function restart(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [node = "", operand] = args.positionals;
  const unit = args.flags.get("unit") ?? operand ?? "";
  if (unit === "") {
    const hint = `cctl restart ${node} k0scontroller (or k0sworker); to reboot the machine: cctl reboot ${node}`;
    return fail("usage", "restart requires a UNIT", { hint });
  }
  if (operand !== undefined && operand !== unit)
    return fail("usage", `restart takes only one UNIT, but got ${operand} and ${unit}`);
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  // Check the unit first, so the operator is not prompted for a restart that would be refused. A script gets the node's
  // own refusal.
  const willPrompt = !context.hasYesFlag && context.io.ask !== undefined;
  const restartable = willPrompt ? await checkUnitRestartable(client.value, unit) : ok(undefined);
  if (!restartable.ok) return restartable;
  const path = `/v1/services/${encodeURIComponent(unit)}/restart` as const;
  const result = await confirmAndRunAction(context, client.value, path, `Restart ${unit} on`);
  if (result.ok || context.output !== "text" || !hasErrorCode(result.error, "unknown-unit", "not-authorised"))
    return result;
  const check = await checkUnitRestartable(client.value, unit);
  return check.ok || check.error.hint === undefined ? result : err({ hint: check.error.hint, ...result.error });
}

async function reboot(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  await warnIfTunnelIsLost(context, client.value, "reboot");
  return confirmAndRunAction(context, client.value, "/v1/lifecycle/reboot", "Reboot");
}

async function shutDown(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  await warnIfTunnelIsLost(context, client.value, "shutdown");
  const agreed = await requireUserConfirmation(context, `Shut down ${client.value.label}`);
  if (!agreed.ok) return agreed;
  const response = await requestPowerOff(client.value);
  if (!response.ok) return response;
  if (response.value.body !== "") printResponseUnlessText(context, response.value);
  const accepted = printOutcome(context, "request accepted");
  if (!args.flags.has("wait")) return accepted;
  const silent = await waitUntilNodeIsSilent(context, client.value);
  return silent.ok ? printOutcome(context, `the node stopped responding\n${POWER_OFF_CAVEAT}`) : silent;
}

const nodeBody = (args: ParsedArguments): object => {
  const node = args.flags.get("node");
  return node === undefined ? {} : { node };
};

/** Cordons or uncordons a node without a prompt, because this disrupts no running workload. */
async function cordon(context: CctlContext, args: ParsedArguments, isUndo: boolean): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const response = await client.value.post(`/v1/lifecycle/cordon${isUndo ? "?undo=true" : ""}`, nodeBody(args));
  if (!response.ok) return response;
  printResponse(context, response.value, ({ node, cordoned, changed }) => {
    const stateText = cordoned ? "cordoned" : "schedulable";
    return `${escapeControlChars(node)} is ${stateText}${changed ? "" : " (unchanged)"}\n`;
  });
  return ok(cctlExitCodes.done);
}

/** Removes half-joined etcd members without a prompt, because a working member is never removed. */
async function freeMember(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const response = await client.value.post("/v1/lifecycle/free-member", {});
  if (!response.ok) return response;
  printResponse(context, response.value, ({ freed }) =>
    freed.length === 0
      ? "etcd has no half-joined members\n"
      : `removed half-joined ${escapeControlChars(freed.join(", "))} from etcd; the join restarts automatically\n`,
  );
  return ok(cctlExitCodes.done);
}

async function drain(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const agreed = await requireUserConfirmation(
    context,
    `Drain ${args.flags.get("node") ?? "the node itself"} through ${client.value.label}`,
  );
  if (!agreed.ok) return agreed;
  const response = await client.value.post("/v1/lifecycle/drain", nodeBody(args));
  if (!response.ok) return response;
  printResponseUnlessText(context, response.value);
  const operation = operationIdOf(response.value.json);
  return operation === undefined
    ? printOutcome(context, "request accepted")
    : followToCompletion(context, client.value, operation);
}

async function retry(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const node = args.positionals[0] ?? "";
  const id = args.positionals[1] ?? (await findNewestFailedOperation(context, node));
  if (typeof id !== "string") return id;
  const shouldWipeOwn = args.flags.has("wipe-own");
  const path = `/v1/operations/${encodeURIComponent(id)}/retry${shouldWipeOwn ? "?wipeOwn=true" : ""}` as const;
  return runAction(
    context,
    args,
    path,
    `Retry operation ${id}${shouldWipeOwn ? ", erasing what the node created earlier," : ""} on`,
  );
}

async function findNewestFailedOperation(
  context: CctlContext,
  node: string,
): Promise<string | Result<number, AppError>> {
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const response = await client.value.get("/v1/operations");
  if (!response.ok) return response;
  const { operations } = response.value.json;
  const failed = operations.find(({ kind }) => kind === "bootstrap" || kind === "install");
  if (failed?.phase === "failed") return failed.id;
  return fail("nothing-failed", `${client.value.label} has no failed installation or bootstrap`, {
    hint: `cctl operations ${node}`,
  });
}

/**
 * Replaces a disk of an array. The plan is shown first, because it lists the data that would be lost on the new disk.
 */
async function replaceDisk(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [node = "", array = ""] = args.positionals;
  const { flags } = args;
  const [old, replacement] = [flags.get("old"), flags.get("new")];
  if (old === undefined || replacement === undefined) {
    return fail("usage", "disk replace requires --old and --new", { hint: "cctl disk replace --help" });
  }
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const body = { array, old, new: replacement, ...(flags.has("wipe") ? { wipe: true } : {}) };
  const planned = await client.value.post("/v1/disks/replace?dryRun=true", body);
  if (!planned.ok) return planned;
  const { steps, warnings } = planned.value.json;
  if (context.output === "text") {
    for (const { message } of warnings) context.io.out(`warning: ${escapeControlChars(message)}\n`);
    for (const { title } of steps) context.io.out(`- ${escapeControlChars(title)}\n`);
  }
  if (flags.has("dry-run")) {
    printResponseUnlessText(context, planned.value);
    return ok(cctlExitCodes.done);
  }
  const agreed = await requireUserConfirmation(context, `Replace the disk on ${client.value.label}`);
  if (!agreed.ok) return agreed;
  const response = await client.value.post("/v1/disks/replace", body);
  if (!response.ok) return response;
  printResponseUnlessText(context, response.value);
  const operation = operationIdOf(response.value.json);
  return operation === undefined
    ? printOutcome(context, "request accepted")
    : followToCompletion(context, client.value, operation);
}

async function runAction(
  context: CctlContext,
  args: ParsedArguments,
  path: PathOf<BodilessPost>,
  question: string,
): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  return client.ok ? confirmAndRunAction(context, client.value, path, question) : client;
}

async function confirmAndRunAction(
  context: CctlContext,
  client: NodeClient,
  path: PathOf<BodilessPost>,
  question: string,
): Promise<Result<number, AppError>> {
  const agreed = await requireUserConfirmation(context, `${question} ${client.label}`);
  if (!agreed.ok) return agreed;
  const response = await client.post(path, {});
  if (!response.ok) return response;
  if (response.value.body !== "") printResponseUnlessText(context, response.value);
  const operation = operationIdOf(response.value.json);
  return operation === undefined || path.startsWith("/v1/lifecycle/")
    ? printOutcome(context, "request accepted")
    : followToCompletion(context, client, operation);
}

async function followToCompletion(
  context: CctlContext,
  client: NodeClient,
  id: string,
): Promise<Result<number, AppError>> {
  const followed = await followOperation(context, client, id);
  return followed.ok ? printOutcome(context, "done") : followed;
}

function printOutcome(context: CctlContext, word: string): Result<number, AppError> {
  if (context.output === "text") context.io.out(`${word}\n`);
  return ok(cctlExitCodes.done);
}

function operationIdOf(json: unknown): string | undefined {
  if (typeof json !== "object" || json === null || !("operation" in json)) return undefined;
  return typeof json.operation === "string" ? json.operation : undefined;
}
