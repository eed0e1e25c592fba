/** Finds the controllers that `cctl cluster defrag` was given, and reads their etcd members. */
import { type AppError, fail, hasErrorCode } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import { selectNodes } from "../../nodes/cluster-nodes.ts";
import { checkSameClusterId } from "../../nodes/identity.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { explainTooOld } from "../../client/too-old.ts";
import { type Known, runsControlPlane } from "../../engine/model.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import { connectToNodes, nothingChangedError } from "../rollout.ts";
import type { EtcdNode } from "./plan.ts";

/** A node that does not respond is left out. The plan then refuses, unless etcd can do without that node. */
export async function surveyEtcdNodes(
  context: CctlContext,
  args: ParsedArguments,
): Promise<Result<readonly EtcdNode[], AppError>> {
  const selected = await selectNodes(context, args);
  if (!selected.ok) return selected;
  const { nodes, checkIdentities } = selected.value;
  if (nodes.length === 0)
    return fail("usage", "cluster defrag requires the controllers, or --file with a cluster file of enrolled machines");
  const clients = await connectToNodes(context, nodes);
  if (!clients.ok) return clients;
  const isFromFile = checkIdentities !== undefined;
  const results = await mapConcurrently(clients.value, async (client) => ({
    client,
    node: await inspect(client, isFromFile),
  }));
  const found: EtcdNode[] = [];
  for (const { client, node } of results) {
    if (node.ok) found.push(...node.value);
    else if (nodes.length > 1 && hasErrorCode(node.error, "unreachable", "etcd")) {
      const { message } = stripNodeNameFromError(client.label, node.error);
      context.io.err(`cctl: warning: ${escapeControlChars(`skipping ${client.label}: ${message}`)}\n`);
    } else return nothingChangedError(client.label, "cannot be defragmented", node.error);
  }
  const identities = found.map(({ label, client, status }) => ({ label, address: client.pin.address, node: status }));
  const checked = (checkIdentities ?? checkSameClusterId)(identities);
  return checked.ok ? ok(found) : checked;
}

/** Returns an empty list for a cluster file's machine that runs no control plane. */
async function inspect(client: NodeClient, isFromFile: boolean): Promise<Known<readonly EtcdNode[]>> {
  const status = await client.get("/v1/node");
  if (!status.ok) return status;
  const node = { label: client.label, client, status: status.value.json };
  if (isFromFile && !runsControlPlane(node)) return ok([]);
  const member = await client.get("/v1/etcd");
  if (!member.ok)
    return explainTooOld(
      member.error,
      "its release does not support this command",
      `upgrade it first: cctl upgrade ${client.name} BUNDLE`,
    );
  return ok([{ ...node, member: member.value.json }]);
}
