/** Simulates `k0s token`. A join token is a gzipped kubeconfig in base64. */
import { gunzipSync, gzipSync } from "node:zlib";
import { randomBytes } from "node:crypto";
import { callSimApi, renderSimKubeConfig, parseSimKubeConfig, type SimKubeConfig } from "./api-client.ts";
import { loadSimConfig } from "./config.ts";
import { valueAtPath, listAtPath, stringAtPath } from "./config-values.ts";
import { parsePflags, type PflagSpec } from "./flags.ts";
import { buildResourcePath, type SimKubeObject } from "./resources.ts";
import { loadSimAdminKubeConfig, buildSimApiUrl, buildSimJoinApiUrl, readSimRuntimeConfig } from "./runtime.ts";
import { SimError } from "./simulator.ts";
import { querySimStatusSocket, type SimK0sStatus } from "./status.ts";

export type SimJoinRole = "worker" | "controller";

export function encodeSimJoinToken(config: SimKubeConfig): string {
  return gzipSync(renderSimKubeConfig(config)).toString("base64");
}

/** Decodes a join token. `errorPrefix` precedes the reason in errors; k0s uses a different one for each role. */
export function decodeSimJoinToken(token: string, errorPrefix: string): SimKubeConfig {
  const text = token.trim();
  const invalidIndex = text.search(/[^A-Za-z0-9+/=]/);
  if (invalidIndex >= 0) throw new SimError(`${errorPrefix}: illegal base64 data at input byte ${invalidIndex}`);
  let unpacked: string;
  try {
    unpacked = gunzipSync(Buffer.from(text, "base64")).toString();
  } catch (error) {
    const { code = "", message = "" } = error as { code?: string; message?: string };
    throw new SimError(
      `${errorPrefix}: ${code === "Z_BUF_ERROR" ? "unexpected EOF" : `gzip: invalid header (${message})`}`,
    );
  }
  return parseSimKubeConfig(unpacked);
}

const ROLE: PflagSpec = { name: "role", type: "string", help: "Either worker or controller", fallback: "worker" };
const SECRETS = { group: "", version: "v1", kind: "Secret", plural: "secrets", isNamespaced: true } as const;

export async function runSimTokenCommand(argv: readonly string[]): Promise<string> {
  const [verb, ...rest] = argv;
  if (verb === "create") return await create(rest);
  if (verb === "list") return await list(rest);
  if (verb === "invalidate") return await invalidate(rest);
  throw new SimError(`unknown command "${verb ?? ""}" for "k0s token"`);
}

const checkRole = (role: string): SimJoinRole => {
  if (role === "worker" || role === "controller") return role;
  throw new SimError(`unsupported role ${JSON.stringify(role)}; supported roles are "controller" and "worker"`);
};

async function create(argv: readonly string[]): Promise<string> {
  const flags: readonly PflagSpec[] = [
    ROLE,
    { name: "expiry", type: "duration", help: "Expiration time of the token", fallback: "0s" },
    { name: "wait", type: "bool", help: "wait for the API", fallback: "false" },
  ];
  const parsed = parsePflags(flags, argv);
  const role = checkRole(parsed.text("role"));
  const status = (await querySimStatusSocket("/run/k0s/status.sock", "status")) as SimK0sStatus;
  if (status.SingleNode) throw new SimError("refusing to create token: cannot join into a single node cluster");
  const runtime = readSimRuntimeConfig();
  // k0s reads the file as it is on disk now, not the configuration that the running process loaded.
  const config = await loadSimConfig({ path: runtime.configPath });
  if (
    role === "controller" &&
    stringAtPath(config, "spec", "storage", "type") === "kine" &&
    !isJoinable(stringAtPath(config, "spec", "storage", "kine", "dataSource"))
  )
    throw new SimError("refusing to create token: cannot join controller into current storage");
  const admin = loadSimAdminKubeConfig(runtime.dataDir);
  const token = { id: randomToken(6), secret: randomToken(16) };
  const secret = tokenSecret(token, role, parseGoDurationMs(parsed.text("expiry")));
  const reply = await callSimApi(admin, "POST", buildResourcePath(SECRETS, "kube-system"), secret);
  if (reply.status !== 201) throw new SimError(`failed to create token: ${JSON.stringify(reply.body)}`);
  const server = role === "worker" ? buildSimApiUrl(config) : buildSimJoinApiUrl(config);
  return `${encodeSimJoinToken({ server, ca: admin.ca, user: userOf(role), token: `${token.id}.${token.secret}` })}\n`;
}

const isJoinable = (dataSource: string): boolean => !/^(?:sqlite|nats):/.test(dataSource) && dataSource !== "";

function randomToken(length: number): string {
  const letters = "abcdefghijklmnopqrstuvwxyz0123456789";
  return [...randomBytes(length)].map((byte) => letters[byte % letters.length]).join("");
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

/** Converts a duration in Go's syntax to milliseconds. */
export const parseGoDurationMs = (text: string): number =>
  [...text.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h)/g)].reduce(
    (sum, part) => sum + Number(part[1]) * (UNIT_MS[part[2] ?? ""] ?? 0),
    0,
  );

async function list(argv: readonly string[]): Promise<string> {
  // As upstream, the empty default is refused, although the help says that it means all roles.
  const role = checkRole(parsePflags([{ ...ROLE, fallback: "" }], argv).text("role"));
  const admin = loadSimAdminKubeConfig(readSimRuntimeConfig().dataDir);
  const reply = await callSimApi(admin, "GET", buildResourcePath(SECRETS, "kube-system"));
  const rows = listAtPath(reply.body, "items")
    .filter((item) => stringAtPath(item, "metadata", "name").startsWith("bootstrap-token-"))
    .map((item) => valueAtPath(item, "stringData"))
    .filter((data) => stringAtPath(data, "usage-controller-join") === String(role === "controller"))
    .map((data) => [stringAtPath(data, "token-id"), role, stringAtPath(data, "expiration")]);
  if (rows.length === 0) return "No k0s join tokens found\n";
  const table = [["ID", "ROLE", "EXPIRES AT"], ...rows];
  const width = (column: number): number => Math.max(...table.map((row) => row[column]?.length ?? 0)) + 3;
  return table
    .map(([id = "", tokenRole = "", expiry = ""]) => `${id.padEnd(width(0))}${tokenRole.padEnd(width(1))}${expiry}\n`)
    .join("");
}

async function invalidate(ids: readonly string[]): Promise<string> {
  if (ids.length === 0) throw new SimError("requires at least one token ID to invalidate");
  const admin = loadSimAdminKubeConfig(readSimRuntimeConfig().dataDir);
  let printed = "";
  for (const id of ids) {
    await callSimApi(admin, "DELETE", buildResourcePath(SECRETS, "kube-system", `bootstrap-token-${id}`));
    printed += `token ${id} deleted successfully\n`;
  }
  return printed;
}

const userOf = (role: SimJoinRole): string => (role === "worker" ? "kubelet-bootstrap" : "controller-bootstrap");

function tokenSecret(
  token: { readonly id: string; readonly secret: string },
  role: SimJoinRole,
  lifetimeMs: number,
): SimKubeObject {
  return {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: `bootstrap-token-${token.id}`, namespace: "kube-system" },
    type: "bootstrap.kubernetes.io/token",
    stringData: {
      "token-id": token.id,
      "token-secret": token.secret,
      ...(lifetimeMs === 0 ? {} : { expiration: new Date(Date.now() + lifetimeMs).toISOString().replace(/\.\d+/, "") }),
      "usage-bootstrap-authentication": String(role === "worker"),
      "usage-controller-join": String(role === "controller"),
    },
  };
}
