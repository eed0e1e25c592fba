/** What the API server says about a name that a joining node wants to have: is somebody else called so? Pure. */
import { z } from "zod";
import { leaveByHand } from "../../../k0s/cluster/members.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { getAt } from "../../../config/path.ts";
import { parseJson } from "../../../lib/core/json.ts";
import type { Result } from "../../../lib/core/result.ts";
import { ok } from "../../../lib/core/result.ts";
import { isSameAddress } from "../../machine/addresses.ts";

export interface Joining {
  /** As Kubernetes would call it. */
  readonly node: string;
  readonly machineId: string;
  /** The machine's UUID from the firmware; the same for a machine that was installed anew, but not unique in all the world. */
  readonly systemUuid?: string;
  /** The peer address of etcd, where it is known. */
  readonly peerAddress?: string;
  /** As it says itself: `v1.36.3+k0s.2`. */
  readonly k0sVersion?: string;
}

const nodeObject = z.looseObject({
  status: z
    .looseObject({
      nodeInfo: z.looseObject({ machineID: z.string().default(""), systemUUID: z.string().default("") }).optional(),
      addresses: z.array(z.looseObject({ type: z.string(), address: z.string() })).default([]),
      conditions: z.array(z.looseObject({ type: z.string(), status: z.string() })).default([]),
    })
    .optional(),
});

/** `GET /api/v1/nodes/NAME`, of a node that there is. Undefined: the text is no Node. */
export function judgeNode(text: string, own: Joining): Result<void, AppError> | undefined {
  const parsed = nodeObject.safeParse(parseJson(text));
  if (!parsed.success) return undefined;
  const { nodeInfo, addresses = [], conditions = [] } = parsed.data.status ?? {};
  // No kubelet has ever reported: nobody is called so yet.
  if (nodeInfo === undefined || nodeInfo.machineID === "" || nodeInfo.machineID === own.machineId) return ok(undefined);
  const isReady = conditions.some(({ type, status }) => type === "Ready" && status === "True");
  const isSameBoard = own.systemUuid?.toLowerCase() === nodeInfo.systemUUID.toLowerCase();
  // Installed anew. Cheap boards share one UUID: a machine that is alive is another one all the same.
  if (isSameBoard && !isReady) return ok(undefined);
  const where = addresses.find(({ type }) => type === "InternalIP")?.address;
  const other = [
    `machine ${nodeInfo.machineID}`,
    ...(where === undefined ? [] : [where]),
    isReady ? "ready" : "not ready",
  ];
  return fail("name-taken", `the cluster has a node '${own.node}' already: ${other.join(", ")}`, {
    details: [`this is machine ${own.machineId}`],
    hint: `give this node another node.name; if that machine is gone for good: \`kubectl delete node ${own.node}\` and \`cctl retry\``,
  });
}

/** Both as `1.36`, where the API server's `GET /version` is of another minor version than this node. */
export function otherMinor(
  text: string,
  { k0sVersion = "" }: Joining,
): readonly [own: string, its: string] | undefined {
  const minorOf = (version: string): string | undefined => /^v(\d+\.\d+)\./.exec(version)?.[1];
  const [own, its] = [minorOf(k0sVersion), minorOf(String(getAt(parseJson(text), ["gitVersion"])))];
  return own === undefined || its === undefined || own === its ? undefined : [own, its];
}

const memberList = z.looseObject({
  items: z.array(
    z.looseObject({
      metadata: z.looseObject({ name: z.string() }),
      status: z
        .looseObject({
          peerAddress: z.string().default(""),
          conditions: z.array(z.looseObject({ type: z.string(), status: z.string() })).default([]),
        })
        .optional(),
    }),
  ),
});

/** `GET /apis/etcd.k0sproject.io/v1beta1/etcdmembers`. Undefined: the text is no such list. */
export function judgeMembers(text: string, own: Joining): Result<void, AppError> | undefined {
  const parsed = memberList.safeParse(parseJson(text));
  if (!parsed.success) return undefined;
  for (const { metadata, status } of parsed.data.items) {
    const { peerAddress = "", conditions = [] } = status ?? {};
    if (conditions.some((each) => each.type === "Joined" && each.status === "False")) continue;
    const isOwnAddress =
      own.peerAddress !== undefined && peerAddress !== "" && isSameAddress(peerAddress, own.peerAddress);
    if (metadata.name !== own.node && !isOwnAddress) continue;
    // Without an address it never was in etcd.
    const command = peerAddress === "" ? `kubectl delete etcdmember ${metadata.name}` : leaveByHand(metadata.name);
    const leave = `\`${command}\` and, half a minute later, \`cctl retry\``;
    return fail(
      "member-taken",
      `etcd has a member '${metadata.name}' at ${peerAddress || "an unknown address"} already`,
      {
        hint: isOwnAddress
          ? `it was left behind by an earlier life of this machine: ${leave}`
          : `give this node another node.name; if that member is gone for good: ${leave}`,
      },
    );
  }
  return ok(undefined);
}
