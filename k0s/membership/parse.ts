/**
 * Parses the kubelet's kubeconfig and the API responses that show whether this node is a ready member of its cluster.
 */
import { parse } from "yaml";
import { z } from "zod";
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";

/**
 * Whether the cluster still accepts this node. `deleted`: it has no Node of this name. `refused`: the kubelet
 * certificate has expired or is no longer trusted. `foreign`: a different cluster responds.
 */
export type NodeMembershipStatus = "known" | "deleted" | "refused" | "foreign";

/** PEM text, or the path of a file that holds it. */
export type PemSource = { readonly text: string } | { readonly path: string };

/** Whether Kubernetes considers this node ready, and if not, why. */
export interface KubernetesNodeReadiness {
  /** True if the Node is `Ready` according to a status from this boot. Absent if the Node could not be read. */
  readonly isReady?: boolean;
  /** The reason why the Node is not ready, or why the query failed. */
  readonly why?: string;
  /** The cluster has no Node of this name. */
  readonly isAbsent?: true;
  /** The pressure conditions that are true. Absent if there are none. */
  readonly pressure?: readonly string[];
}

/** A Node's readiness, with the time of its last status update. */
export interface NodeReadinessReport extends KubernetesNodeReadiness {
  /** When the kubelet last posted the status, by this node's clock. Absent unless that was in this boot. */
  readonly postedAtMs?: number;
}

export interface KubeconfigCredentials {
  readonly server: string;
  readonly authority: PemSource;
  readonly certificate: PemSource;
  readonly key: PemSource;
}

export function parseKubeconfigCredentials(text: string): KubeconfigCredentials | undefined {
  let config: unknown;
  try {
    config = parse(text);
  } catch {
    return undefined;
  }
  const server = getValueAtPath(config, ["clusters", 0, "cluster", "server"]);
  const pem = (parentPath: readonly (string | number)[], key: string): PemSource | undefined => {
    const [data, path] = [`${key}-data`, key].map((name) => getValueAtPath(config, [...parentPath, name]));
    if (typeof data === "string") return { text: Buffer.from(data, "base64").toString("utf8") };
    return typeof path === "string" ? { path } : undefined;
  };
  const authority = pem(["clusters", 0, "cluster"], "certificate-authority");
  const certificate = pem(["users", 0, "user"], "client-certificate");
  const key = pem(["users", 0, "user"], "client-key");
  if (typeof server !== "string" || authority === undefined || certificate === undefined || key === undefined) {
    return undefined;
  }
  return { server, authority, certificate, key };
}

/** Extracts the certificate or the key from PEM text. The kubelet keeps both in one file. */
export const extractPemBlock = (text: string, label: "CERTIFICATE" | "KEY"): string =>
  text.match(new RegExp(`-----BEGIN [A-Z ]*${label}-----[\\s\\S]*?-----END [A-Z ]*${label}-----`))?.[0] ?? "";

/**
 * Derives cluster membership from the HTTP status of the node's own `GET /api/v1/nodes/NAME`. Returns undefined for an
 * inconclusive status.
 */
export function membershipFromHttpStatus(status: number): NodeMembershipStatus | undefined {
  if (status === 200) return "known";
  if (status === 404) return "deleted";
  return status === 401 ? "refused" : undefined;
}

const nodeObject = z.looseObject({
  kind: z.literal("Node"),
  status: z
    .looseObject({
      nodeInfo: z.looseObject({ bootID: z.string().optional() }).optional(),
      conditions: z
        .array(
          z.looseObject({
            type: z.string(),
            status: z.string(),
            message: z.string().default(""),
            lastHeartbeatTime: z.string().nullish(),
          }),
        )
        .default([]),
    })
    .optional(),
});

export const PRESSURE_CONDITIONS: readonly string[] = ["DiskPressure", "MemoryPressure", "PIDPressure"];

const listPressureWith = (wanted: string, node: z.infer<typeof nodeObject>): readonly string[] =>
  PRESSURE_CONDITIONS.filter((name) =>
    node.status?.conditions.some(({ type, status }) => type === name && status === wanted),
  );

/** Returns a Node's pressure conditions that are true, or undefined if its kubelet has stopped reporting them. */
export function parseNodePressure(text: string): readonly string[] | undefined {
  const node = nodeObject.safeParse(parseJson(text)).data;
  return node === undefined || listPressureWith("Unknown", node).length > 0
    ? undefined
    : listPressureWith("True", node);
}

/**
 * Parses `GET /api/v1/nodes/NAME`. After a reboot a Node stays `Ready` for more than a minute without any kubelet, so a
 * status with another boot ID does not count. A kubelet that stopped reporting has the condition `Unknown`, which is
 * not ready.
 */
export function parseNodeReadiness(status: number, text: string, bootId: string): NodeReadinessReport {
  if (status === 404) {
    return { isReady: false, why: "the cluster has no Node with this name", isAbsent: true };
  }
  if (status !== 200) return { why: `the API server responded with status ${status}` };
  const parsed = nodeObject.safeParse(parseJson(text));
  if (!parsed.success) return { why: "the API server's response is not a Node object" };
  if ((parsed.data.status?.nodeInfo?.bootID ?? bootId) !== bootId) {
    return { isReady: false, why: "the kubelet has not reported since this boot" };
  }
  const ready = parsed.data.status?.conditions.find(({ type }) => type === "Ready");
  const posted = ready?.status === "Unknown" ? undefined : ready?.lastHeartbeatTime;
  const pressure = listPressureWith("True", parsed.data);
  const current = { ...(posted ? { postedAtMs: Date.parse(posted) } : {}), ...(pressure.length > 0 && { pressure }) };
  if (ready?.status === "True") return { isReady: true, ...current };
  const conditionMessage = ready?.message.trim() ?? "";
  return {
    isReady: false,
    why: conditionMessage === "" ? "the kubelet reported no reason" : conditionMessage,
    ...current,
  };
}

const leaseObject = z.looseObject({ spec: z.looseObject({ renewTime: z.string(), leaseDurationSeconds: z.number() }) });

/**
 * Parses the kubelet's Lease and returns its expiry time by this node's clock. Returns undefined for any other
 * response.
 */
export function parseLeaseExpiryMs(text: string): number | undefined {
  const spec = leaseObject.safeParse(parseJson(text)).data?.spec;
  return spec && Date.parse(spec.renewTime) + spec.leaseDurationSeconds * 1000;
}

const nodeAddresses = z.looseObject({
  status: z.looseObject({ addresses: z.array(z.looseObject({ type: z.string(), address: z.string() })) }),
});

export const parseNodeInternalIps = (text: string): readonly string[] =>
  (nodeAddresses.safeParse(parseJson(text)).data?.status.addresses ?? []).flatMap(({ type, address }) =>
    type === "InternalIP" ? address : [],
  );
