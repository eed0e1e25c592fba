/** Pure checks of whether a joining node fits the cluster, and whether its name is already in use. */
import { z } from "zod";
import { formatClusterFileRemovalHint } from "../../../config/cluster/removal-hint.ts";
import { K0S_KUBELET_DIRECTORY } from "../../../config/kubernetes/kubelet-directory.ts";
import type { JoinToken } from "../../../config/values/token.ts";
import { formatEtcdLeaveCommand } from "../../../k0s/cluster/members.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { getValueAtPath } from "../../../config/path.ts";
import { parseJson } from "../../../lib/core/json.ts";
import type { Result } from "../../../lib/core/result.ts";
import { ok } from "../../../lib/core/result.ts";
import { isSameIpAddress } from "../../../config/values/ip.ts";
import type { Document } from "../../../config/document.ts";
import { checkControllerK0sChange, sortByK0sMinor } from "../../../lib/bundle/k0s-change.ts";
import { OWN_FILE_CANNOT_READ, selectSecretForm } from "../../../k0s/secret-encryption/model.ts";

export interface JoiningNodeIdentity {
  /** The node's name in Kubernetes. */
  readonly node: string;
  readonly machineId: string;
  /** The system UUID from the firmware. It survives a reinstall, but it is not guaranteed to be unique. */
  readonly systemUuid?: string;
  /** The node's etcd peer address, if known. */
  readonly peerAddress?: string;
  /** The version that the node's k0s reports, such as `v1.36.3+k0s.2`. */
  readonly k0sVersion?: string;
  /** The document's kubelet directory, unless it is k0s's own. */
  readonly kubeletDirectory?: string;
  /** The port at which the cluster's endpoint serves the API, if `k0s.patch` moves it. */
  readonly apiPort?: number;
  /** Present if the document turns encryption on, or if `k0s.patch` names its own encryption file. */
  readonly secretEncryption?: "on" | "own-file";
}

export function findSecretEncryption(document: Document): Pick<JoiningNodeIdentity, "secretEncryption"> {
  const form = selectSecretForm(document);
  return form === "plain" ? {} : { secretEncryption: form === undefined ? "own-file" : "on" };
}

/** Only a cluster that has turned encryption on has checked that all of its controllers can read the result. */
export function checkSecretEncryption(
  { secretEncryption }: JoiningNodeIdentity,
  isUsedByCluster: boolean,
): Result<void, AppError> {
  if (secretEncryption === "own-file" && isUsedByCluster)
    return fail("join-mismatch", OWN_FILE_CANNOT_READ, { hint: "remove that argument and apply the document again" });
  if (secretEncryption !== "on" || isUsedByCluster) return ok(undefined);
  return fail("join-mismatch", "kubernetes.encryptSecrets: this node would encrypt Secrets, but the cluster does not", {
    hint: "turn it on for the cluster's controllers and run `cctl retry` for this node, or set it to false in this document",
  });
}

export function findPatchedApiPort({ k0s }: Document): Pick<JoiningNodeIdentity, "apiPort"> {
  const external = String(getValueAtPath(k0s.patch, ["spec", "api", "externalAddress"]));
  const externalPort = /^(?:\[.*\]|[^:]*):(\d+)$/.exec(external)?.[1];
  const apiPort =
    externalPort === undefined ? getValueAtPath(k0s.patch, ["spec", "api", "port"]) : Number(externalPort);
  return typeof apiPort === "number" ? { apiPort } : {};
}

/** A storage driver has one setting for the whole cluster, so it could not mount volumes on a node that differs. */
export function checkKubeletDirectory(
  token: JoinToken,
  { kubeletDirectory = K0S_KUBELET_DIRECTORY }: JoiningNodeIdentity,
): Result<void, AppError> {
  if (token.kubeletDirectory === kubeletDirectory) return ok(undefined);
  const message = `cluster.kubeletDirectory: this node would use ${kubeletDirectory}, but the join token is for a cluster that uses ${token.kubeletDirectory}`;
  return fail("join-mismatch", message, {
    hint: `set cluster.kubeletDirectory to ${token.kubeletDirectory} and apply the document again; if the token is not from \`cctl join-token\`, use one that is`,
  });
}

const nodeSchema = z.looseObject({
  status: z
    .looseObject({
      nodeInfo: z.looseObject({ machineID: z.string().default(""), systemUUID: z.string().default("") }).optional(),
      addresses: z.array(z.looseObject({ type: z.string(), address: z.string() })).default([]),
      conditions: z.array(z.looseObject({ type: z.string(), status: z.string() })).default([]),
    })
    .optional(),
});

/**
 * Checks whether the Node returned by `GET /api/v1/nodes/NAME` belongs to another machine. Returns undefined if the
 * text is not a Node.
 */
export function checkNodeNameConflict(text: string, joining: JoiningNodeIdentity): Result<void, AppError> | undefined {
  const parsed = nodeSchema.safeParse(parseJson(text));
  if (!parsed.success) return undefined;
  const { nodeInfo, addresses = [], conditions = [] } = parsed.data.status ?? {};
  // The name is free if no kubelet has ever reported under it, or if this machine did.
  if (nodeInfo === undefined || nodeInfo.machineID === "" || nodeInfo.machineID === joining.machineId)
    return ok(undefined);
  const isReady = conditions.some(({ type, status }) => type === "Ready" && status === "True");
  const isSameHardware = joining.systemUuid?.toLowerCase() === nodeInfo.systemUUID.toLowerCase();
  // This machine was reinstalled. Cheap mainboards share one UUID, so a Node that is ready is still another machine.
  if (isSameHardware && !isReady) return ok(undefined);
  const internalIp = addresses.find(({ type }) => type === "InternalIP")?.address;
  const other = [
    `machine ${nodeInfo.machineID}`,
    ...(internalIp === undefined ? [] : [internalIp]),
    isReady ? "ready" : "not ready",
  ];
  return fail("name-taken", `a node named '${joining.node}' already exists in the cluster: ${other.join(", ")}`, {
    details: [`this machine's ID is ${joining.machineId}`],
    hint: `set a different node.name; or, if the other machine is permanently gone, run \`kubectl delete node ${joining.node}\`, then \`cctl retry\`; ${formatClusterFileRemovalHint(joining.node)}`,
  });
}

/**
 * Returns the minor versions (such as `1.36`) of this node and of the API server's `GET /version` response, if they
 * differ.
 */
export function findMinorVersionMismatch(
  text: string,
  { k0sVersion = "" }: JoiningNodeIdentity,
): readonly [own: string, its: string] | undefined {
  const minorOf = (version: string): string | undefined => /^v(\d+\.\d+)\./.exec(version)?.[1];
  const [nodeMinor, clusterMinor] = [
    minorOf(k0sVersion),
    minorOf(String(getValueAtPath(parseJson(text), ["gitVersion"]))),
  ];
  return nodeMinor === undefined || clusterMinor === undefined || nodeMinor === clusterMinor
    ? undefined
    : [nodeMinor, clusterMinor];
}

/**
 * The controllers of each k0s minor version write their own default worker profile, and leave the earlier ones. The
 * newest profile therefore names the newest k0s that has run on the datastore, whichever controller responds.
 */
export const WORKER_PROFILES_API_PATH = `/api/v1/namespaces/kube-system/configmaps?labelSelector=${encodeURIComponent("k0s.k0sproject.io/worker-profile=default")}`;

const objectListSchema = z.looseObject({
  items: z.array(z.looseObject({ metadata: z.looseObject({ name: z.string() }) })),
});

/** Returns a version such as `v1.36.x` from the response for `WORKER_PROFILES_API_PATH`, if it has a profile. */
export function parseClusterK0sVersion(text: string): string | undefined {
  const items = objectListSchema.safeParse(parseJson(text)).data?.items ?? [];
  const minors = items.flatMap(({ metadata }) => /^worker-config-default-(1\.\d+)$/.exec(metadata.name)?.[1] ?? []);
  return sortByK0sMinor(minors.map((minor) => `v${minor}.x`)).at(-1);
}

export const checkOwnK0sVersion = (cluster: string, own: string, hasConsent: boolean): Result<void, AppError> =>
  checkControllerK0sChange([cluster], own, {
    hasConsent,
    consentHint: "back up the cluster, and confirm with `cctl apply NODE -f FILE --kubernetes`",
  });

const etcdMemberListSchema = z.looseObject({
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

/**
 * Checks the response of `GET /apis/etcd.k0sproject.io/v1beta1/etcdmembers` for a member with this node's name or
 * address. Returns undefined if the text is not such a list.
 */
export function checkEtcdMemberConflict(
  text: string,
  joining: JoiningNodeIdentity,
): Result<void, AppError> | undefined {
  const parsed = etcdMemberListSchema.safeParse(parseJson(text));
  if (!parsed.success) return undefined;
  for (const { metadata, status } of parsed.data.items) {
    const { peerAddress = "", conditions = [] } = status ?? {};
    if (conditions.some((each) => each.type === "Joined" && each.status === "False")) continue;
    const isOwnAddress =
      joining.peerAddress !== undefined && peerAddress !== "" && isSameIpAddress(peerAddress, joining.peerAddress);
    if (metadata.name !== joining.node && !isOwnAddress) continue;
    // A member without an address never joined etcd, so only its resource needs deleting.
    const command =
      peerAddress === "" ? `kubectl delete etcdmember ${metadata.name}` : formatEtcdLeaveCommand(metadata.name);
    const leave = `run \`${command}\`, wait 30 seconds, then run \`cctl retry\`; ${formatClusterFileRemovalHint(metadata.name)}`;
    return fail(
      "member-taken",
      `etcd already has a member '${metadata.name}' at ${peerAddress || "an unknown address"}`,
      {
        hint: isOwnAddress
          ? `the member is left over from an earlier installation of this machine: ${leave}`
          : `set a different node.name; or, if that member is permanently gone, ${leave}`,
      },
    );
  }
  return ok(undefined);
}
