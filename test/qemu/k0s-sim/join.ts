/**
 * Simulates the k0s join API on port 9443 and its client. The API gives the cluster's CA and an etcd membership to a
 * caller with a controller token.
 */
import { mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { findBootstrapTokenRole } from "./api-server.ts";
import { callSimApi, type SimApiReply, type SimKubeConfig } from "./api-client.ts";
import { MAX_STACK_ATTEMPTS, stackRetryDelayMs } from "./backoff.ts";
import type { SimClusterConfig } from "./config.ts";
import { stringAtPath } from "./config-values.ts";
import {
  broadcastMemberList,
  resolveEtcdMemberName,
  formatSimPeerUrl,
  readSimEtcdMembers,
  findMemberAddError,
  writeSimEtcdMembers,
  type SimEtcdMemberList,
} from "./etcd/members.ts";
import { sleepScaled } from "./sim-clock.ts";
import type { SimClusterPki } from "./pki.ts";
import { readSimFault, writeSimLog, SimError } from "./simulator.ts";
import type { SimKubeObject } from "./resources.ts";
import { SIM_DATASTORE_PATHS, openSimObjectStore, type SimObjectStore } from "./store.ts";
import { startSimTlsServer, type SimTlsListener } from "./tls-server.ts";
import { writeSimFileAtomically } from "./write-atomic.ts";

/** The PKI files that a joining controller copies from the cluster. */
const SHARED_PKI_FILES = ["ca.crt", "ca.key", "sa.key", "sa.pub", "etcd/ca.crt", "etcd/ca.key"] as const;
const REQUEST_TIMEOUT_MS = 10_000;
/** The delay between being added to etcd and storing the data. A power loss in this window leaves a stuck member. */
const DATA_WRITE_DELAY_MS = 500;

export async function startSimJoinApi(options: {
  readonly port: number;
  readonly dataDir: string;
  readonly pki: SimClusterPki;
  readonly store: SimObjectStore;
  readonly hasLeader: () => boolean;
  readonly waitForToken: (token: string | undefined) => Promise<void>;
  /** The address on which this controller's etcd listens. */
  readonly peerAddress: string;
  readonly host?: string;
}): Promise<SimTlsListener> {
  const { dataDir, store, hasLeader } = options;
  const host = options.host === undefined ? {} : { host: options.host };
  const shared = (name: string): string => readFileSync(join(dataDir, "pki", name), "utf8");
  return await startSimTlsServer(
    { port: options.port, ...host, pair: options.pki.joinApi, ca: options.pki.ca.cert },
    async (call) => {
      // k0s verifies the token with the API server, which does not respond without a quorum.
      while (!hasLeader()) await Bun.sleep(500);
      await options.waitForToken(call.bearer);
      if (call.bearer === undefined || findBootstrapTokenRole(store, call.bearer) !== "controller")
        return { status: 401, json: { message: "Unauthorized" } };
      if (call.method === "GET" && call.path === "/v1beta1/ca")
        return {
          status: 200,
          json: {
            ...Object.fromEntries(SHARED_PKI_FILES.map((name) => [name, shared(name)])),
            // These two fields have the names that the real k0s uses.
            cert: Buffer.from(shared("ca.crt")).toString("base64"),
            key: Buffer.from(shared("ca.key")).toString("base64"),
          },
        };
      if (call.method !== "POST" || call.path !== "/v1beta1/etcd/members")
        return { status: 404, json: { message: "not found" } };
      const { peerAddress: url } = JSON.parse(call.body) as { readonly peerAddress: string };
      const before = readSimEtcdMembers(dataDir);
      const refused = findMemberAddError(before, url);
      if (refused !== undefined) return { status: 500, text: `etcd member add as learner failed: ${refused}` };
      const members: SimEtcdMemberList = [...before, { name: "", url, isLearner: true }];
      // As in etcd, all members learn of the new one before it counts.
      const via = formatSimPeerUrl(options.peerAddress);
      await broadcastMemberList(dataDir, via, members);
      return { status: 200, json: { members, via, revision: store.revision(), objects: store.dump() } };
    },
  );
}

/** Fetches the cluster's CA and datastore, as a controller with a join token does before it starts. */
export async function joinSimControlPlane(
  token: SimKubeConfig,
  dataDir: string,
  config: SimClusterConfig,
): Promise<void> {
  if (token.user !== "controller-bootstrap")
    throw new SimError(
      `failed to join controller: failed to create join client: wrong token type ${token.user}, expected type: controller-bootstrap`,
    );
  writeSimLog("info", `Joining existing cluster via ${token.server}`);
  const shared = await requestWithRetries(
    `failed to join controller: failed to join existing cluster via ${token.server}`,
    { token, method: "GET", path: "/v1beta1/ca" },
    stackRetryDelayMs,
  );
  for (const name of SHARED_PKI_FILES) {
    const content = (shared as Record<string, string>)[name] ?? "";
    const path = join(dataDir, "pki", name);
    mkdirSync(dirname(path), { recursive: true });
    writeSimFileAtomically(path, content, name.endsWith(".key") ? 0o640 : 0o644);
  }
  writeSimLog("info", `Synchronizing etcd config with existing cluster via ${token.server}`);
  const peerAddress = formatSimPeerUrl(stringAtPath(config, "spec", "storage", "etcd", "peerAddress"));
  const joined = await requestWithRetries(
    `failed to start controller node components: failed to sync etcd config: failed to synchronize etcd config with existing cluster via ${token.server}`,
    {
      token,
      method: "POST",
      path: "/v1beta1/etcd/members",
      body: { node: resolveEtcdMemberName(config), peerAddress },
    },
    (tries) => Math.min(1000 * 2 ** (tries - 1), 60_000),
  );
  const { members, via, objects, revision } = joined as {
    readonly via: string;
    readonly members: SimEtcdMemberList;
    readonly revision: number;
    readonly objects: readonly SimKubeObject[];
  };
  // A member that was restored with another machine's k0s.yaml is listed at an address where nothing listens.
  if (!members.some(({ url }) => url === via))
    throw new SimError("failed to start controller node components: discovery failed: error validating peerURLs");
  // This fault simulates a power loss in the critical half second.
  if (readSimFault("join-cut") !== undefined) process.exit(137);
  await sleepScaled(DATA_WRITE_DELAY_MS);
  writeSimEtcdMembers(dataDir, members);
  const store = openSimObjectStore(join(dataDir, SIM_DATASTORE_PATHS.etcd));
  store.load(objects, revision);
  store.close();
  writeSimLog("info", `joined the control plane as ${resolveEtcdMemberName(config)}`, "etcd");
}

interface JoinRequest {
  readonly token: SimKubeConfig;
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly body?: unknown;
}

/** Tries the request up to ten times, whatever the error, and logs none of the attempts. */
async function requestWithRetries(
  errorPrefix: string,
  { token, method, path, body }: JoinRequest,
  delayMs: (tries: number) => number,
): Promise<unknown> {
  const verb = method === "GET" ? "Get" : "Post";
  for (let tries = 1; ; tries += 1) {
    const response = await callSimApi(token, method, path, body, REQUEST_TIMEOUT_MS).catch(
      (error: unknown) => `${verb} ${JSON.stringify(`${token.server}${path}`)}: ${formatNetworkError(error)}`,
    );
    if (typeof response !== "string" && response.status === 200) return response.body;
    const reason = typeof response === "string" ? response : formatResponseError(response);
    if (tries === MAX_STACK_ATTEMPTS) throw new SimError(`${errorPrefix}: ${reason}`);
    await sleepScaled(delayMs(tries));
  }
}

/** Formats an error response as the Kubernetes client does. */
const formatResponseError = ({ status, body }: SimApiReply): string =>
  status === 401
    ? "the server has asked for the client to provide credentials"
    : `an error on the server (${JSON.stringify(typeof body === "string" ? body : JSON.stringify(body))}) has prevented the request from succeeding`;

function formatNetworkError(error: unknown): string {
  const { name = "", code = "", message = "" } = error as { name?: string; code?: string; message?: string };
  if (name === "TimeoutError") return "context deadline exceeded";
  if (/CERT|SELF_SIGNED|ISSUER|SIGNATURE/.test(code))
    return "tls: failed to verify certificate: x509: certificate signed by unknown authority";
  return code === "ConnectionRefused" ? "connect: connection refused" : message;
}
