/** Injects faults into a fake machine, and follows them through the real collectors and health checks to the screen. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { readArrayReports } from "../../raid/run-steps.ts";
import { createSimAuthority, issueSimCertificate } from "../../test/qemu/k0s-sim/certificates.ts";
import { fakeNetwork } from "../../test/support/fake-network.ts";
import { createSpaceTestNode } from "../../test/support/space-fixture.ts";
import {
  createStatusTestHost,
  createTestStatusService,
  emptyStatusCollectors,
  markBootstrapped,
  statusTestPaths as paths,
} from "../../test/support/status-fixture.ts";
import { formatIsoMinute } from "../../provision/first-boot/clock.ts";
import { listGlobalAddresses } from "../../provision/machine/facts.ts";
import { recordBackupFailure } from "../backup/records.ts";
import { createDnsWatcher } from "../network/dns-watch.ts";
import { CLOCK_SUSPECT_PATH } from "../node/clock-problem.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { createNetworkOutageReader, readLinks } from "../node/network-outage.ts";
import { createEtcdWatcher } from "../cluster/etcd-watch.ts";
import { renderKeyHelpLine, renderStatusLines, renderStatusScreen } from "./frame.ts";
import { collectConsoleView, createNodeNetworkReader } from "./gather.ts";
import { renderSerialChanges, renderSerialRedraw } from "./writer.ts";

const DOCUMENT = `role: controller
backup: {enabled: true, recipients: [${await identityToRecipient(await generateX25519Identity())}]}
`;
const ADDRESS = "192.0.2.50";
const ARRAY = { name: "data", uuid: "55283e0a:78843a0f:d4ff0832:05a48ced", disks: [] };
const MEMBERS = [50, 51, 52].map((at) => ({ name: `n${at}`, peerURLs: [`https://192.0.2.${at}:2380`] }));
const PKI = "/var/lib/k0s/pki/etcd";
const authority = await createSimAuthority("etcd-ca");
const peer = await issueSimCertificate(authority, { commonName: ADDRESS, organization: "etcd-peer", sans: [ADDRESS] });
const raidSample = (name: string): string => readFileSync(`${import.meta.dir}/../../raid/testdata/${name}.txt`, "utf8");

/** Creates one of three controllers, with a mirror and scheduled backups. */
async function createHealthyNode() {
  const site = { hasDns: true, hasPeers: true };
  const { disk, space, state } = createSpaceTestNode();
  state.baseline.set({ ...markBootstrapped(state, DOCUMENT), addresses: { nodeIp: ADDRESS } });
  const fake = createStatusTestHost({
    nowMs: Date.now(),
    files: {
      [`${PKI}/ca.crt`]: authority.cert,
      [`${PKI}/peer.crt`]: peer.cert,
      [`${PKI}/peer.key`]: "key",
      "/proc/mdstat": raidSample("mdstat-healthy").replace(/^md126[^]*/m, ""),
      "/sys/class/block/sda": "",
      "/sys/class/block/sdc": "",
      "/run/systemd/resolve/resolv.conf": "nameserver 192.0.2.1\n",
    },
    programs: {
      mdadm: () => raidSample("mdadm-detail-export-healthy"),
      "systemd-analyze": () => "Next elapse: Thu 2099-01-01 00:00:00 UTC",
    },
    http: async ({ url }) =>
      url.includes(ADDRESS) || (site.hasPeers && isOnline())
        ? ok({ status: 200, url, body: Buffer.from(JSON.stringify(MEMBERS)) })
        : fail("refused", "connection refused"),
  });
  const network = fakeNetwork(fake);
  const isOnline = (): boolean => network.addressesOf("eno1").length > 0;
  const host: Host = { ...fake, probeDns: async () => site.hasDns && isOnline() };
  const ports = { host, state, emit: () => undefined };
  const readDocument = createCurrentDocumentReader(state);
  const watches = [
    createEtcdWatcher({ ...ports, hasEtcd: () => true, memoryPath: "/run/etcd.json" }),
    createDnsWatcher({
      ...ports,
      document: () => readDocument()?.document,
      memoryPath: "/run/dns.json",
      serversPath: "/state/dns.json",
    }),
  ];
  const status = createTestStatusService(state, {
    host,
    space,
    healthProblems: () => watches.flatMap((watch) => watch.healthProblems()),
    collectors: {
      ...emptyStatusCollectors,
      arrays: () => readArrayReports(host, [ARRAY]),
      addresses: async () =>
        (await readLinks(host))?.flatMap((link) => listGlobalAddresses(link).map(({ address }) => address)),
      outage: createNetworkOutageReader(state, () => readLinks(host)),
    },
  });
  const get = async () => ({ text: JSON.stringify(await status.node()) });
  async function viewAfterMinutes() {
    for (let round = 0; round < 18; round += 1) {
      for (const watch of watches) await watch.round();
      await host.clock.sleep(10_000);
    }
    return collectConsoleView({
      host,
      paths,
      get,
      network: createNodeNetworkReader(host),
      events: async () => [],
      version: "1",
    });
  }
  expect(renderStatusLines(await viewAfterMinutes()).filter(isHealthOrProblem)).toEqual(["health: healthy"]);
  return { site, disk, state, fake, network, viewAfterMinutes };
}

type Fault = (node: Awaited<ReturnType<typeof createHealthyNode>>) => unknown;

const isHealthOrProblem = (line: string): boolean => /^(health|problem): /.test(line);
const stopK0s: Fault = ({ fake }) => fake.systemd.stop("k0scontroller.service");

const FAULTS: [name: string, inject: Fault, health: string, firstProblem: RegExp][] = [
  [
    "no cable",
    ({ network }) => (network.unplugged = ["eno1"]),
    "unhealthy: no cable in eno1",
    /^no cable in eno1; plug it in/,
  ],
  [
    "no lease",
    ({ network }) => (network.lease = undefined),
    "unhealthy: no DHCP lease on eno1",
    /^no DHCP lease on eno1; check the router \(press n/,
  ],
  [
    "another lease",
    ({ network }) => (network.lease = "192.0.2.99/24"),
    "degraded: the node has lost its IP address",
    /192.0.2.50, which is no longer assigned.*restore the address/,
  ],
  [
    "no DNS",
    ({ site }) => (site.hasDns = false),
    "degraded: no response from DNS server 192.0.2.1",
    /^no response from DNS.*; check the router/,
  ],
  [
    "a clock that jumped ahead",
    ({ fake }) => fake.put(CLOCK_SUSPECT_PATH, "ahead 1\n"),
    "degraded: the clock may be wrong",
    /^the clock has jumped ahead.*the s key/,
  ],
  [
    "a clock that was set back",
    ({ state }) => state.meta.raiseTimeFloor(Date.now() + 86_400_000),
    "degraded: the clock may be wrong",
    /is before the last confirmed time.*the s key/,
  ],
  [
    "a full disk that stops k0s",
    (node) => {
      node.disk.availableBytes = 0;
      return stopK0s(node);
    },
    "unhealthy: the disk for /var is full",
    /^the disk for \/var is full; .*cctl disk usage/,
  ],
  [
    "a failed disk",
    ({ fake }) => fake.put("/proc/mdstat", raidSample("mdstat-degraded")),
    "degraded: a disk of array data has failed or is missing",
    /^array data: degraded.*cctl disk replace/,
  ],
  [
    "k0s down",
    stopK0s,
    "unhealthy: Kubernetes (k0s) is not running",
    /^k0s: k0scontroller.service is not active; .*cctl restart NODE k0scontroller.*press l/,
  ],
  [
    "lost quorum",
    ({ site }) => (site.hasPeers = false),
    "unhealthy: etcd quorum: 1 of 3 members up, quorum lost (needs 2)",
    /quorum lost.*start the other controllers/,
  ],
  [
    "a failed backup",
    ({ state }) => recordBackupFailure(state, 0, "/var/backups is not a directory"),
    "degraded: the last backup failed: /var/backups is not a directory",
    /^backup: .*not a directory; run `cctl backup run/,
  ],
];

test.each(FAULTS)(
  "with %s, the health line and the first problem name the cause, once",
  async (_, inject, health, problem) => {
    const node = await createHealthyNode();
    await inject(node);
    const view = await node.viewAfterMinutes();
    const lines = renderStatusLines(view);
    expect(renderStatusScreen(view).find(isHealthOrProblem)).toBe(`health: ${health}`);
    expect(lines.find((line) => line.startsWith("problem: "))?.slice("problem: ".length)).toMatch(problem);
    expect(renderSerialChanges(lines, renderStatusLines(await node.viewAfterMinutes()))).toBe("");
    const encrypted = renderStatusLines({ ...view, isKeyRequired: true }).filter(isHealthOrProblem);
    expect(encrypted).toEqual([expect.stringMatching(/^health: \w+ \([\w /,]+\)$/)]);
  },
);

test("with every fault at once, each is printed, and a redraw still takes under a second at 9600 baud", async () => {
  const node = await createHealthyNode();
  for (const [, inject] of FAULTS) await inject(node);
  const view = await node.viewAfterMinutes();
  const lines = [...renderStatusLines(view), renderKeyHelpLine(view)];
  const failed = view.node?.health.checks.filter((check) => !check.ok) ?? [];
  expect(renderSerialRedraw([], lines).match(/^problem: /gm)).toHaveLength(failed.length);
  const redraw = renderSerialRedraw(lines, lines);
  expect(redraw.length).toBeLessThan(960);
  expect(redraw).toMatch(/^[ -~\r\n]+$/);
  expect(redraw).toMatch(/health: unhealthy: no cable[^]*problem: no cable[^]*more: press v.*\r\nkeys: /);
});

const waitingForClock = (time: string) =>
  renderStatusLines({
    version: "1",
    hostname: "n1",
    addresses: [],
    events: [],
    bootstrap: {
      kind: "bootstrap",
      state: "running",
      message: `waiting for the right time: the clock reads ${formatIsoMinute(Date.parse(time))}`,
    },
  });

test("a first boot that waits for the clock says so once", () => {
  const lines = waitingForClock("2010-01-01T00:01Z");
  expect(lines).toContain("problem: the clock is wrong; press s to set it");
  expect(renderSerialChanges(lines, waitingForClock("2010-01-01T00:02Z"))).toBe("");
});

test("never says healthy beside a problem that the API has not reported", async () => {
  const view = await (await createHealthyNode()).viewAfterMinutes();
  const lines = renderStatusLines({ ...view, boot: { mode: "disk", problems: ["/var is not mounted"] } });
  expect(lines).toContain("health: degraded: /var is not mounted");
});

test.each([
  ["node-readiness-unknown", "Kubernetes has not reported whether the node is ready"],
  ["node-not-ready", "the node is not ready to run pods"],
  ["node-starting", "Kubernetes is starting"],
])("the health line for %p has no URL to read out", async (code, summary) => {
  const { node, ...view } = await (await createHealthyNode()).viewAfterMinutes();
  const message = "https://localhost:6443/api/v1/nodes/n1 refused the connection";
  const health = {
    verdict: "degraded",
    uptimeSeconds: 1,
    checks: [{ name: "node", code, ok: false, message }],
  } as const;
  const lines = renderStatusLines({ ...view, ...(node && { node: { ...node, health } }) });
  expect(lines.filter(isHealthOrProblem)).toEqual([`health: degraded: ${summary}`, expect.stringContaining(message)]);
});

test("suggests a static address to a node that is not in service and has no lease", async () => {
  const { node: _, ...view } = await (await createHealthyNode()).viewAfterMinutes();
  expect(
    renderStatusLines({ ...view, awaitedNetwork: { code: "no-dhcp-lease", subject: "eno1", cause: "" } }),
  ).toContain(
    "problem: no DHCP lease on eno1; check the router, or press e to set a static address (press n to check the network)",
  );
});

test("points to the driver's errors while a link does not come up", async () => {
  const { node: _, ...view } = await (await createHealthyNode()).viewAfterMinutes();
  expect(
    renderStatusLines({ ...view, awaitedNetwork: { code: "link-starting", cause: "waiting for eno1 to come up" } }),
  ).toContain(
    "problem: waiting for eno1 to come up; if this lasts, check the kernel's log for driver errors (press l for the log)",
  );
});
