/**
 * Implements `cctl cluster move`, which changes a node's address. cctl finds the node at the new address by its
 * fingerprint and confirms the change there.
 */
import { API_PORT, type ApplyAnswer, type ApplyBody } from "../../api/wire.ts";
import { parseIp } from "../../config/values/ip.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatNodeAddress, parseNodeAddress } from "../../lib/core/node-address.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { refuseIfChangePending } from "../actions/confirm.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";
import { DEFAULT_MOVE_TIME_LIMIT, moveNode, planNodeMove } from "../actions/move-node.ts";
import { mapConcurrently } from "../nodes/many-nodes.ts";
import { readClusterId } from "../nodes/same-cluster.ts";
import { formatEscapedLines } from "../output/printable.ts";
import { formatApplyPlan } from "../output/plan.ts";
import { addressAfterMove } from "../actions/move-address.ts";
import { runChange } from "../shell/change.ts";
import { keepNodeRecipients } from "../actions/recipients.ts";

export const clusterMoveCommand: CctlCommand = {
  words: ["cluster", "move"],
  operands: "ADDR",
  summary: "Change a node's address, keeping its data (without a cluster file)",
  advice: [
    "If a cluster file manages the node, change its address in the file instead,",
    "and run `cctl cluster apply -f FILE --move NAME`.",
  ],
  example: "cctl cluster move node1 -f node.yaml --address 10.0.1.5",
  flags: [
    {
      name: "file",
      short: "f",
      value: "FILE",
      help: "Read the new network settings from this document (default: the node's)",
    },
    { name: "address", value: "IP", help: "Choose which of the node's IP addresses the cluster uses" },
    { name: "to", value: "ADDR", help: "Connect here after the move (default: the new IP, or as before)" },
    { name: "dry-run", help: "Show the plan without applying it" },
    {
      name: "confirm-within",
      value: "DURATION",
      help: "Roll back unless reached within this time (default: 5m, at most 1h)",
    },
  ],
  run: move,
};

async function move(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [{ flags }, node = ""] = [args, args.positionals[0]];
  const [address, to] = [flags.get("address"), flags.get("to")];
  if (address !== undefined && parseIp(address) === undefined) {
    return fail("usage", `invalid --address '${address}': expected an IP address without a prefix length`);
  }
  const named = to === undefined ? undefined : parseNodeAddress(to, API_PORT);
  if (named?.ok === false) return fail("usage", `--to: ${named.error}`);
  const target = await context.store.resolve(node);
  if (!target.ok) return target;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const document = await loadDocumentText(context, client.value, flags.get("file"));
  if (!document.ok) return document;
  const confirmWithin = flags.get("confirm-within") ?? DEFAULT_MOVE_TIME_LIMIT;
  const body: ApplyBody = { document: document.value, move: address === undefined ? {} : { address }, confirmWithin };
  const planned = await planNodeMove(client.value, body);
  if (!planned.ok) return planned;
  const plan = planned.value;
  const place = named?.value ?? addressAfterMove(target.value.address, plan);
  const isChanged = plan.status !== "unchanged";
  const note = `the move is confirmed by connecting to ${formatNodeAddress(place)}; unless the node responds there within ${confirmWithin}, it rolls back`;
  const text = formatApplyPlan(
    { ...plan, consequences: [...plan.consequences, note] },
    client.value.label,
    context.paint,
  );
  return runChange(context, args, {
    text,
    data: plan,
    question: isChanged ? `Move ${client.value.label} to ${plan.move?.to}` : undefined,
    async execute() {
      if (!isChanged) return ok({ text: "", data: plan });
      const controllers = await findOtherControllers(context, client.value, plan);
      const moved = await moveNode(context, { target: target.value, place, body, plan, controllers });
      if (!moved.ok) return moved;
      const { name = "the node", operation } = moved.value;
      const line = `moved to ${plan.move?.to}; ${name} is reachable at ${formatNodeAddress(place)}`;
      return ok({ text: formatEscapedLines([line]), data: { ...plan, status: "reconciled", operation } });
    },
  });
}

async function loadDocumentText(
  context: CctlContext,
  client: NodeClient,
  file?: string,
): Promise<Result<string, AppError>> {
  const noPendingChange = await refuseIfChangePending(client);
  if (!noPendingChange.ok) return noPendingChange;
  if (file === undefined) {
    const config = await client.get("/v1/config");
    return config.ok ? ok(config.value.json.document) : config;
  }
  const read = await readValidatedDocument(context, file, "node in service");
  return read.ok ? keepNodeRecipients(client, read.value.text) : read;
}

/**
 * Creates clients for those of the node's fellow controllers that the store knows by their cluster address. Another site
 * may use the same addresses and member names, so each must report the node's cluster ID.
 */
async function findOtherControllers(
  context: CctlContext,
  node: NodeClient,
  { move }: ApplyAnswer,
): Promise<readonly NodeClient[]> {
  const known = await context.store.nodes();
  const pins = (known.ok ? known.value : []).filter(({ address }) => {
    const parsed = parseNodeAddress(address, API_PORT);
    return parsed.ok && move?.otherControllers?.includes(parsed.value.host) === true;
  });
  const clusterId = pins.length === 0 ? undefined : await readClusterId(node);
  if (clusterId === undefined) return [];
  const clients = await mapConcurrently(pins, async ({ address }) => {
    const client = await createNodeClient(context, address);
    return client.ok && (await readClusterId(client.value)) === clusterId ? [client.value] : [];
  });
  return clients.flat();
}
