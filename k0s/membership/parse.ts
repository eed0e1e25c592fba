/** The kubelet's own kubeconfig, and what an answer to it says of this node's place in the cluster. Pure. */
import { parse } from "yaml";
import { z } from "zod";
import { getAt } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";

/** `deleted`: no Node of this name. `refused`: its certificate counts no more. `foreign`: another cluster answers. */
export type Membership = "known" | "deleted" | "refused" | "foreign";

/** PEM, or the path of it. */
export type Pem = { readonly text: string } | { readonly path: string };

/** Whether Kubernetes counts on this node. */
export interface Readiness {
  /** Its Node is `Ready` by a report from this boot; absent where the Node could not be read. */
  readonly isReady?: boolean;
  /** Why not, or what hindered the question. */
  readonly why?: string;
  /** The cluster has no Node of this name. */
  readonly isAbsent?: true;
}

/** A Node's status, with what tells how current it is. */
export interface NodeReport extends Readiness {
  /** When the kubelet last posted the status, by this node's clock. Absent unless that was in this boot. */
  readonly postedAtMs?: number;
}

export interface KubeletConfig {
  readonly server: string;
  readonly authority: Pem;
  readonly certificate: Pem;
  readonly key: Pem;
}

export function parseKubeletConfig(text: string): KubeletConfig | undefined {
  let config: unknown;
  try {
    config = parse(text);
  } catch {
    return undefined;
  }
  const server = getAt(config, ["clusters", 0, "cluster", "server"]);
  const pem = (place: readonly (string | number)[], key: string): Pem | undefined => {
    const [data, path] = [`${key}-data`, key].map((name) => getAt(config, [...place, name]));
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

/** From one file, which the kubelet's is, the part that is asked for. */
export const pemPart = (text: string, label: "CERTIFICATE" | "KEY"): string =>
  text.match(new RegExp(`-----BEGIN [A-Z ]*${label}-----[\\s\\S]*?-----END [A-Z ]*${label}-----`))?.[0] ?? "";

/** `GET /api/v1/nodes/NAME` by the node itself. Undefined: it says nothing about that. */
export function readMembership(status: number): Membership | undefined {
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

/**
 * Parses `GET /api/v1/nodes/NAME`. After a reboot a Node stays `Ready` for more than a minute without any kubelet, so a status
 * with another boot ID does not count. A kubelet that fell silent has the condition `Unknown`, which is not ready.
 */
export function readNodeReport(status: number, text: string, bootId: string): NodeReport {
  if (status === 404) {
    return { isReady: false, why: "the cluster has no Node of this name", isAbsent: true };
  }
  if (status !== 200) return { why: `the API server answered with status ${status}` };
  const parsed = nodeObject.safeParse(parseJson(text));
  if (!parsed.success) return { why: "the API server answered with something that is no Node" };
  if ((parsed.data.status?.nodeInfo?.bootID ?? bootId) !== bootId) {
    return { isReady: false, why: "the kubelet has not reported since this boot" };
  }
  const ready = parsed.data.status?.conditions.find(({ type }) => type === "Ready");
  const posted = ready?.status === "Unknown" ? undefined : ready?.lastHeartbeatTime;
  const current = posted ? { postedAtMs: Date.parse(posted) } : {};
  if (ready?.status === "True") return { isReady: true, ...current };
  const said = ready?.message.trim() ?? "";
  return { isReady: false, why: said === "" ? "the kubelet has not said why" : said, ...current };
}

const leaseObject = z.looseObject({ spec: z.looseObject({ renewTime: z.string(), leaseDurationSeconds: z.number() }) });

/** Parses the kubelet's Lease, and returns when it expires by this node's clock; undefined for any other response. */
export function readLeaseExpiryMs(text: string): number | undefined {
  const spec = leaseObject.safeParse(parseJson(text)).data?.spec;
  return spec && Date.parse(spec.renewTime) + spec.leaseDurationSeconds * 1000;
}

const nodeAddresses = z.looseObject({
  status: z.looseObject({ addresses: z.array(z.looseObject({ type: z.string(), address: z.string() })) }),
});

export const readInternalIps = (text: string): readonly string[] =>
  (nodeAddresses.safeParse(parseJson(text)).data?.status.addresses ?? []).flatMap(({ type, address }) =>
    type === "InternalIP" ? address : [],
  );
