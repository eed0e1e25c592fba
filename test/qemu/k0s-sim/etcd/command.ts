/** Simulates `k0s etcd member-list|leave`. Without a quorum, neither command ever returns. */
import { loadSimConfig } from "../config.ts";
import { stringAtPath } from "../config-values.ts";
import { parsePflags } from "../flags.ts";
import { sleepScaled } from "../sim-clock.ts";
import { readSimRuntimeConfig } from "../runtime.ts";
import { resolveUnderSimRoot, SimError } from "../simulator.ts";
import { querySimStatusSocket } from "../status.ts";
import { broadcastMemberList, formatSimPeerUrl, readSimEtcdMembers } from "./members.ts";

/** The interval between two warnings of the etcd client. */
const WARNING_INTERVAL_MS = 14_000;

/** Formats the warning that the etcd client prints while it retries. */
const formatClientWarning = (): string =>
  `${JSON.stringify({
    level: "warn",
    ts: new Date().toISOString(),
    logger: "etcd-client",
    msg: "retrying of unary invoker failed",
    target: "etcd-endpoints://127.0.0.1:2379",
    attempt: 0,
    error: "rpc error: code = Unavailable desc = etcdserver: request timed out",
  })}\n`;

async function waitForQuorum(): Promise<void> {
  await querySimStatusSocket("/run/k0s/status.sock", "live");
  for (;;) {
    const { hasLeader } = (await querySimStatusSocket("/run/k0s/status.sock", "k0s-sim/etcd")) as {
      readonly hasLeader: boolean;
    };
    if (hasLeader) return;
    await sleepScaled(WARNING_INTERVAL_MS);
    process.stderr.write(formatClientWarning());
  }
}

export async function runSimEtcdCommand(argv: readonly string[]): Promise<string> {
  const [verb, ...rest] = argv;
  if (verb !== "member-list" && verb !== "leave") throw new SimError(`unknown command "${verb ?? ""}" for "k0s etcd"`);
  const parsed = parsePflags(
    verb === "leave" ? [{ name: "peer-address", type: "string", help: "etcd peer address to remove" }] : [],
    rest,
  );
  process.once("SIGTERM", () => {
    process.stderr.write("Error: can't list etcd cluster members: context canceled\n");
    process.exit(1);
  });
  const runtime = readSimRuntimeConfig();
  const dataDir = resolveUnderSimRoot(runtime.dataDir);
  await waitForQuorum();
  const members = readSimEtcdMembers(dataDir);
  if (verb === "member-list") {
    const byName = members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    return `${JSON.stringify({ members: Object.fromEntries(byName.map(({ name, url }) => [name, url])) })}\n`;
  }
  const ownAddress = stringAtPath(
    await loadSimConfig({ path: runtime.configPath }),
    "spec",
    "storage",
    "etcd",
    "peerAddress",
  );
  const url = formatSimPeerUrl(parsed.text("peer-address") || ownAddress);
  const remaining = members.filter((member) => member.url !== url);
  if (remaining.length === members.length) throw new SimError(`peer not found: ${url}`);
  await broadcastMemberList(dataDir, formatSimPeerUrl(ownAddress), remaining);
  return "";
}
