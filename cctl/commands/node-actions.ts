/** Commands that trigger one action on a node, such as restart, reboot, cordon, drain or retry. */
import { type AppError, fail, hasErrorCode } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import { printIfText } from "../shell/print-response.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { POWER_OFF_CAVEAT, requestPowerOff, waitUntilNodeIsSilent } from "../actions/power-off.ts";
import { warnIfTunnelIsLost } from "../actions/tunnel-warning.ts";
import { escapeControlChars, formatEscapedLines } from "../output/printable.ts";
import { K0S_UNITS } from "../../k0s/paths.ts";
import { checkUnitRestartable } from "../actions/units.ts";
import { type Change, changeNode, runNodeChange, withoutQuestion } from "../shell/change.ts";
import { describeResponse, describeOperation } from "../shell/outcome.ts";

type Planned = Result<Change, AppError>;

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
    run: changeNode(planReboot),
  },
  {
    words: ["shutdown"],
    operands: "ADDR",
    summary: "Power off a node",
    example: "cctl shutdown node1",
    flags: [{ name: "wait", help: "Wait until the node stops responding" }],
    run: changeNode(planShutdown),
  },
  {
    words: ["cordon"],
    operands: "ADDR",
    summary: "Mark a node as unschedulable, through a controller",
    example: "cctl cordon c1 --node w1",
    flags: [{ name: "undo", help: "Mark the node as schedulable again (same as uncordon)" }, nodeFlag],
    run: changeNode((client, args) => planCordon(client, args, args.flags.has("undo"))),
  },
  {
    words: ["uncordon"],
    operands: "ADDR",
    summary: "Mark a node as schedulable again, through a controller",
    example: "cctl uncordon c1 --node w1",
    flags: [nodeFlag],
    run: changeNode((client, args) => planCordon(client, args, true)),
  },
  {
    words: ["drain"],
    operands: "ADDR",
    summary: "Cordon a node and evict its pods, without forcing any",
    example: "cctl drain c1 --node w1",
    flags: [nodeFlag],
    run: changeNode(planDrain),
  },
  {
    words: ["remove-unfinished-member"],
    operands: "ADDR",
    summary: "Remove half-joined etcd members, through a running controller",
    example: "cctl remove-unfinished-member c1",
    flags: [],
    run: changeNode(planMemberRemoval),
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
    run: changeNode(planRetry),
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
  return runNodeChange(context, args, (client) => planRestart(context, client, unit));
}

async function planRestart(context: CctlContext, client: NodeClient, unit: string): Promise<Planned> {
  // Check the unit first, so the operator is not prompted for a restart that would be refused. A script gets the node's
  // own refusal.
  const willPrompt = !context.hasYesFlag && context.io.ask !== undefined;
  const restartable = willPrompt ? await checkUnitRestartable(client, unit) : ok(undefined);
  if (!restartable.ok) return restartable;
  return ok({
    text: "",
    question: `Restart ${unit} on ${client.label}`,
    async execute() {
      const result = describeOperation(
        client,
        await client.post(`/v1/services/${encodeURIComponent(unit)}/restart`, {}),
      );
      if (result.ok || !hasErrorCode(result.error, "unknown-unit", "not-authorised")) return result;
      const check = await checkUnitRestartable(client, unit);
      return check.ok || check.error.hint === undefined ? result : err({ hint: check.error.hint, ...result.error });
    },
  });
}

async function planReboot(client: NodeClient, _: ParsedArguments, context: CctlContext): Promise<Planned> {
  await warnIfTunnelIsLost(context, client, "reboot");
  return ok({
    text: "",
    question: `Reboot ${client.label}`,
    execute: async () => describeResponse(await client.post("/v1/lifecycle/reboot", {}), () => "request accepted\n"),
  });
}

async function planShutdown(client: NodeClient, { flags }: ParsedArguments, context: CctlContext): Promise<Planned> {
  await warnIfTunnelIsLost(context, client, "shutdown");
  async function finish(): Promise<Result<void, AppError>> {
    const silent = await waitUntilNodeIsSilent(context, client);
    if (silent.ok) printIfText(context, `the node stopped responding\n${POWER_OFF_CAVEAT}\n`);
    return silent;
  }
  return ok({
    text: "",
    question: `Shut down ${client.label}`,
    async execute() {
      const accepted = describeResponse(await requestPowerOff(client), () => "request accepted\n");
      return accepted.ok && flags.has("wait") ? ok({ ...accepted.value, finish }) : accepted;
    },
  });
}

const nodeBody = (args: ParsedArguments): object => {
  const node = args.flags.get("node");
  return node === undefined ? {} : { node };
};

/** Cordons or uncordons a node without a prompt, because this disrupts no running workload. */
function planCordon(client: NodeClient, args: ParsedArguments, isUndo: boolean): Planned {
  return withoutQuestion(async () => {
    const response = await client.post(`/v1/lifecycle/cordon${isUndo ? "?undo=true" : ""}`, nodeBody(args));
    return describeResponse(response, ({ node, cordoned, changed }) =>
      formatEscapedLines([`${node} is ${cordoned ? "cordoned" : "schedulable"}${changed ? "" : " (unchanged)"}`]),
    );
  });
}

/** Removes half-joined etcd members without a prompt, because a working member is never removed. */
function planMemberRemoval(client: NodeClient): Planned {
  return withoutQuestion(async () =>
    describeResponse(await client.post("/v1/lifecycle/free-member", {}), ({ freed }) =>
      freed.length === 0
        ? "etcd has no half-joined members\n"
        : `removed half-joined ${escapeControlChars(freed.join(", "))} from etcd; the join restarts automatically\n`,
    ),
  );
}

function planDrain(client: NodeClient, args: ParsedArguments): Planned {
  return ok({
    text: "",
    question: `Drain ${args.flags.get("node") ?? "the node itself"} through ${client.label}`,
    execute: async () => describeOperation(client, await client.post("/v1/lifecycle/drain", nodeBody(args))),
  });
}

async function planRetry(client: NodeClient, { positionals: [, given], flags }: ParsedArguments): Promise<Planned> {
  const id = given === undefined ? await findNewestFailedOperation(client) : ok(given);
  if (!id.ok) return id;
  const shouldWipeOwn = flags.has("wipe-own");
  const path = `/v1/operations/${encodeURIComponent(id.value)}/retry${shouldWipeOwn ? "?wipeOwn=true" : ""}` as const;
  return ok({
    text: "",
    question: `Retry operation ${id.value}${shouldWipeOwn ? ", erasing what the node created earlier," : ""} on ${client.label}`,
    execute: async () => describeOperation(client, await client.post(path, {})),
  });
}

async function findNewestFailedOperation(client: NodeClient): Promise<Result<string, AppError>> {
  const response = await client.get("/v1/operations");
  if (!response.ok) return response;
  const failed = response.value.json.operations.find(({ kind }) => kind === "bootstrap" || kind === "install");
  if (failed?.phase === "failed") return ok(failed.id);
  return fail("nothing-failed", `${client.label} has no failed installation or bootstrap`, {
    hint: `cctl operations ${client.name}`,
  });
}

async function replaceDisk(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { flags, positionals } = args;
  const [old, replacement] = [flags.get("old"), flags.get("new")];
  if (old === undefined || replacement === undefined) {
    return fail("usage", "disk replace requires --old and --new", { hint: "cctl disk replace --help" });
  }
  const body = { array: positionals[1] ?? "", old, new: replacement, ...(flags.has("wipe") ? { wipe: true } : {}) };
  return runNodeChange(context, args, async (client) => {
    const planned = await client.post("/v1/disks/replace?dryRun=true", body);
    if (!planned.ok) return planned;
    const { steps, warnings } = planned.value.json;
    const lines = [...warnings.map(({ message }) => `warning: ${message}`), ...steps.map(({ title }) => `- ${title}`)];
    return ok({
      text: formatEscapedLines(lines),
      response: planned.value,
      question: `Replace the disk on ${client.label}`,
      execute: async () => describeOperation(client, await client.post("/v1/disks/replace", body)),
    });
  });
}
