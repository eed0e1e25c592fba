import { expect, test } from "bun:test";
import { formatPrometheusMetrics } from "../server/metrics.ts";
import { readOwnEtcdPeerAddress } from "../../k0s/cluster/etcd-peers.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { beginOperation } from "../../state/runner.ts";
import { createSimAuthority, issueSimCertificate } from "../../test/qemu/k0s-sim/certificates.ts";
import { redateCertificate } from "../../test/support/redate-certificate.ts";
import { markBootstrapped, createStatusTestHost, createTestStatusService } from "../../test/support/status-fixture.ts";
import { createEtcdWatcher } from "./etcd-watch.ts";
import { describeFailedChecks } from "../status/health.ts";

const member = (number: number) => ({ name: `n${number}`, peerURLs: [`https://192.0.2.${number}:2380`] });

const PKI = "/var/lib/k0s/pki/etcd";
const authority = await createSimAuthority("etcd-ca");
const certificateFor = async (address: string): Promise<string> =>
  (await issueSimCertificate(authority, { commonName: address, organization: "etcd-peer", sans: [address] })).cert;
const certificate = await redateCertificate(
  await certificateFor("192.0.2.1"),
  authority.key,
  Date.UTC(2025, 11, 1),
  Date.UTC(2026, 11, 1),
);

/** Creates controller n1 of three. Its `k0s.yaml` has no peer address. */
function controller() {
  const cluster = { members: [1, 2, 3].map((number) => member(number)) as object[], down: [] as number[] };
  const host = createStatusTestHost({
    nowMs: Date.UTC(2026, 0, 1),
    files: {
      [`${PKI}/ca.crt`]: authority.cert,
      [`${PKI}/peer.crt`]: certificate,
      [`${PKI}/peer.key`]: "key",
    },
    http: async ({ url }) =>
      cluster.down.some((number) => url.includes(`.${number}:`))
        ? fail("refused", "connection refused")
        : ok({ status: 200, url, body: Buffer.from(JSON.stringify(cluster.members)) }),
  });
  const state = createInMemoryState();
  markBootstrapped(state, "role: controller\n");
  const watch = createEtcdWatcher({
    host,
    state,
    hasEtcd: () => true,
    memoryPath: "/run/corium/etcd.json",
    emit: () => {},
  });
  return {
    cluster,
    host,
    state,
    runFor: async (seconds: number): Promise<void> => {
      for (let passed = 0; passed < seconds; passed += 10) {
        await watch.round();
        await host.clock.sleep(10_000);
      }
    },
    status: () =>
      createTestStatusService(state, { host, etcd: watch.health, healthProblems: watch.healthProblems }).node(),
    events: () => state.events.last().map(({ severity, message }) => `${severity}: ${message}`),
  };
}

test("a lost member and the quorum margin show in status, events and metrics until it is back", async () => {
  const { cluster, runFor, status, events } = controller();
  await runFor(10);
  expect(await status()).toMatchObject({ health: { verdict: "healthy" }, etcd: { quorum: 2, quorumMargin: 1 } });
  cluster.down = [3];
  await runFor(150);
  const node = await status();
  const message =
    "n3 (192.0.2.3) has not responded since 2026-01-01T00:00:10.000Z; 2 of 3 members up, one more failure loses quorum; start it, or if it is permanently lost, replace it (`cctl cluster replace`); with a cluster file, run `cctl cluster apply -f FILE --replace n3` or `--remove n3` instead";
  expect(node.health.verdict).toBe("degraded");
  expect(describeFailedChecks(node.health.checks)).toEqual([`etcd member n3: ${message}`]);
  expect(formatPrometheusMetrics(node)).toContain(
    'corium_etcd_member_up{member="n2"} 1\ncorium_etcd_member_up{member="n3"} 0\n',
  );
  expect(formatPrometheusMetrics(node)).toContain("\ncorium_etcd_quorum_margin 0\n");
  cluster.down = [];
  await runFor(10);
  expect((await status()).health.verdict).toBe("healthy");
  expect(events()).toEqual([
    `warning: etcd member ${message}`,
    "info: etcd member n3 is up again; 3 of 3 members up, 1 more may fail",
  ]);
});

test("a controller without a quorum is unhealthy, and never starts by reporting unresponsive members as up", async () => {
  const { cluster, runFor, status, events } = controller();
  cluster.down = [2, 3];
  await runFor(10);
  expect(await status()).not.toHaveProperty("etcd");
  await runFor(30);
  expect(await status()).toMatchObject({ health: { verdict: "unhealthy" }, etcd: { quorumMargin: -1 } });
  expect(events()[0]).toMatch(
    /^error: .*1 of 3 members up, quorum lost \(needs 2\); start the other controllers; .*`cctl cluster recover NODE`/,
  );
});

test("controllers that restart one after another, and one that is joining, raise no alarm", async () => {
  const { cluster, runFor, status, events } = controller();
  cluster.members.push({ ...member(4), isLearner: true }, { peerURLs: member(5).peerURLs });
  await runFor(10);
  for (const number of [2, 3, 1, 2]) {
    cluster.down = [number, 4, 5];
    await runFor(30);
    expect((await status()).health.verdict).toBe("healthy");
  }
  expect([events(), (await status()).etcd?.members.length]).toEqual([[], 3]);
});

test("a second member that got a vote but never started costs the quorum", async () => {
  const { cluster, runFor, status } = controller();
  Object.assign(cluster, { members: [member(1), { peerURLs: member(2).peerURLs }], down: [2] });
  await runFor(40);
  expect(await status()).toMatchObject({
    health: { verdict: "unhealthy" },
    etcd: { quorumMargin: -1, members: [{ name: "192.0.2.2", up: false }, { name: "n1" }] },
  });
});

test("a lost member that is removed no longer counts", async () => {
  const { cluster, runFor, status, events } = controller();
  cluster.down = [3];
  await runFor(40);
  cluster.members.pop();
  await runFor(10);
  expect((await status()).health.verdict).toBe("healthy");
  expect(events().at(-1)).toBe("info: etcd member n3 was removed; 2 of 2 members up, one more failure loses quorum");
});

test("a member that returns at another address is not called removed", async () => {
  const { cluster, runFor, events } = controller();
  cluster.down = [3];
  await runFor(40);
  cluster.members[2] = { ...member(4), name: "n3" };
  await runFor(10);
  expect(events().at(-1)).toStartWith("info: etcd member n3 is now at 192.0.2.4;");
});

test("this node's own member counts as lost after two minutes, but not while an operation has stopped it", async () => {
  const { cluster, host, state, runFor, status, events } = controller();
  await runFor(10);
  const restore = beginOperation({ host, state, version: "1" }, "restore", { kind: "local" });
  cluster.down = [1];
  await runFor(600);
  if (restore.ok) restore.value.succeed();
  expect(events()).toEqual([]);
  await runFor(130);
  expect((await status()).health.verdict).toBe("unhealthy");
  expect(await status()).not.toHaveProperty("etcd");
  expect(events()).toEqual([expect.stringContaining("error: etcd on this node is not responding: connection refused")]);
});

test("a lone member that is still listed at its old address is up", async () => {
  const { cluster, runFor, status } = controller();
  Object.assign(cluster, { members: [member(9)], down: [9] });
  await runFor(60);
  expect((await status()).etcd?.members).toEqual([{ name: "n9", address: "192.0.2.9", up: true }]);
});

test("this node's IPv6 address has the same notation as in the member list", async () => {
  const { host } = controller();
  host.put(`${PKI}/peer.crt`, await certificateFor("fd99::12"));
  expect(await readOwnEtcdPeerAddress(host)).toBe("fd99::12");
});

test("an external etcd, for which k0s makes no peer certificate, is not watched", async () => {
  const { cluster, host, runFor, status } = controller();
  host.drop(`${PKI}/peer.crt`);
  cluster.down = [1];
  await runFor(300);
  expect((await status()).health.verdict).toBe("healthy");
});

test("the watch starts no program", async () => {
  const { host, runFor } = controller();
  await runFor(60);
  expect(host.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
});
