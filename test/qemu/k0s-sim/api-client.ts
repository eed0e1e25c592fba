/** Calls the simulated API server of this or another node with a kubeconfig's credentials. */
import { parse, stringify } from "yaml";
import { valueAtPath, listAtPath, stringAtPath } from "./config-values.ts";
import type { SimHttpResponse, SimHttpRequest } from "./tls-server.ts";

export interface SimKubeConfig {
  readonly server: string;
  readonly ca: string;
  readonly user: string;
  readonly cert?: string;
  readonly key?: string;
  readonly token?: string;
}

export interface SimApiReply {
  readonly status: number;
  readonly body: unknown;
}

const encode = (text: string): string => Buffer.from(text).toString("base64");
const decode = (text: string): string => Buffer.from(text, "base64").toString();

export function renderSimKubeConfig(config: SimKubeConfig, context = "k0s", cluster = "k0s"): string {
  const user =
    config.token === undefined
      ? { "client-certificate-data": encode(config.cert ?? ""), "client-key-data": encode(config.key ?? "") }
      : { token: config.token };
  return stringify({
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: cluster, cluster: { server: config.server, "certificate-authority-data": encode(config.ca) } }],
    contexts: [{ name: context, context: { cluster, user: config.user } }],
    "current-context": context,
    users: [{ name: config.user, user }],
  });
}

export function parseSimKubeConfig(text: string): SimKubeConfig {
  const document: unknown = parse(text);
  const cluster = valueAtPath(listAtPath(document, "clusters")[0], "cluster");
  const entry = listAtPath(document, "users")[0];
  const user = valueAtPath(entry, "user");
  const token = stringAtPath(user, "token");
  return {
    server: stringAtPath(cluster, "server"),
    ca: decode(stringAtPath(cluster, "certificate-authority-data")),
    user: stringAtPath(entry, "name"),
    ...(token === ""
      ? {
          cert: decode(stringAtPath(user, "client-certificate-data")),
          key: decode(stringAtPath(user, "client-key-data")),
        }
      : { token }),
  };
}

export async function callSimApi(
  config: SimKubeConfig,
  method: string,
  path: string,
  body?: unknown,
  timeoutMs = 10_000,
): Promise<SimApiReply> {
  const identity = config.cert === undefined ? {} : { cert: config.cert, key: config.key ?? "" };
  const response = await fetch(`${config.server}${path}`, {
    method,
    headers: {
      ...(body === undefined
        ? {}
        : { "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json" }),
      ...(config.token === undefined ? {} : { authorization: `Bearer ${config.token}` }),
    },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    signal: AbortSignal.timeout(timeoutMs),
    tls: { ca: config.ca, ...identity },
  });
  const text = await response.text();
  try {
    return { status: response.status, body: JSON.parse(text) };
  } catch {
    return { status: response.status, body: text };
  }
}

/** Forwards a request to another API server and returns its response. */
export async function forwardSimRequest(config: SimKubeConfig, call: SimHttpRequest): Promise<SimHttpResponse> {
  const query = call.query.size === 0 ? "" : `?${call.query.toString()}`;
  const body: unknown = call.body === "" ? undefined : JSON.parse(call.body);
  const reply = await callSimApi(config, call.method, `${call.path}${query}`, body);
  const { status, body: responseBody } = reply;
  return typeof responseBody === "string" ? { status, text: responseBody } : { status, json: responseBody };
}
