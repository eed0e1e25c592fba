// budget: 5400 s
/** One `cctl upgrade` for three controllers that share a virtual IP. Each test continues from the previous one. */
import { afterAll, expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { version as THIS_VERSION } from "../../lib/core/version.ts";
import { createTestSequence } from "../support/sequence.ts";
import { until } from "../../sandbox/until.ts";
import { type VmClusterMember, prepareVmClusterMember, type VmClusterLan } from "./harness/cluster.ts";
import { getTestImage } from "./harness/image.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { buildTestRelease, type TestReleaseBundle, NEXT_RELEASE_EDITS } from "./harness/releases.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { openArpMonitor } from "./harness/arp-monitor.ts";

const NETWORK = "192.168.77";
const VIP = `${NETWORK}.100`;
const NUMBERS = [11, 12, 13];
const NAMES = NUMBERS.map((number) => `n${number}`);
/** With three emulated machines side by side, one kubectl may take a minute. */
const COMMAND_MS = 180_000;
const LONG_MS = 2_400_000;
/** On a node that has this file, the next release's k0s does not start. */
const K0S_FAILURE_MARKER = "/var/misfit";

const image = await getTestImage();
const operator = await createTestCctlUser();
const directory = mkdtempSync(join(tmpdir(), "corium-cluster-"));
const site: VmClusterLan = { lanPort: await findFreePort(), network: NETWORK };
const arpMonitor = await openArpMonitor(site.lanPort);
const members: VmClusterMember[] = [];
afterAll(async () => {
  await Promise.all(members.map((member) => member.stop()));
  arpMonitor.close();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});
const step = createTestSequence(2 * LONG_MS);

const run = (member: VmClusterMember, script: string): Promise<string> => member.vm().shell.must(script, COMMAND_MS);
const runOnAll = (script: string): Promise<string[]> => Promise.all(members.map((member) => run(member, script)));
const bootIds = (): Promise<string[]> => runOnAll("cat /proc/sys/kernel/random/boot_id");
const vipClaims = () => arpMonitor.claims.filter(({ address }) => address === VIP);

function documentOf(number: number, token: string | undefined): string {
  const peers = NUMBERS.filter((each) => each !== number).map((each) => `${NETWORK}.${each}`);
  return `role: ${number === 13 ? "controller" : "controller+worker"}
cluster: { name: fleet, endpoint: ${VIP} }
node: { name: n${number} }
api: { enabled: true }
ha: { enabled: true, virtualIP: ${VIP}/24, authPass: s3gm3nt1, unicastPeers: [${peers.join(", ")}] }
${token === undefined ? "" : `join: { token: "${token.trim()}" }\n`}`;
}

let built: Promise<TestReleaseBundle> | undefined;
const next = (): Promise<TestReleaseBundle> =>
  (built ??= buildTestRelease(directory, "2.0.0-dev", {
    edits: NEXT_RELEASE_EDITS,
    files: {
      "/usr/lib/systemd/system/k0scontroller.service.d/99-misfit.conf": `[Service]\nRestartSec=1\nExecStartPre=/usr/bin/test ! -e ${K0S_FAILURE_MARKER}\n`,
    },
  }));

/** `--retry-failed` lets the second test use the bundle that failed in the first. */
async function upgradeAll() {
  const flags = ["--yes", "--retry-failed", "--settle", "30m", "--output", "json"];
  const result = await operator.cctl(["upgrade", ...NAMES, (await next()).path, ...flags], 2 * LONG_MS);
  process.stdout.write(result.stderr);
  const results = JSON.parse(result.stdout) as readonly { readonly outcome: string }[];
  return { exitCode: result.exitCode, outcomes: results.map(({ outcome }) => outcome).toSorted() };
}

/** Expects every node to be healthy on that release, none to be cordoned, and the upgrade lock to be free. */
async function expectSettledOn(version: string): Promise<void> {
  for (const name of NAMES) {
    const healthyStatus = async () => {
      const status = await operator.status(name);
      return status?.health.verdict === "healthy" && status;
    };
    const { upgrade } = await until(`${name} to be healthy`, healthyStatus, { limitMs: LONG_MS / 2, everyMs: 3000 });
    expect([name, upgrade?.running.version]).toEqual([name, version]);
  }
  const [founder] = members as [VmClusterMember];
  expect(await run(founder, "k0s kubectl get nodes")).not.toContain("SchedulingDisabled");
  const lease = await run(founder, "k0s kubectl get lease corium-upgrade -n kube-system -o json");
  expect(lease).toContain('"holderIdentity": ""');
}

/** Sends ten ARP requests a second for the virtual IP during the work, and prints the longest gaps between replies. */
async function whileProbingVip<T>(work: () => Promise<T>): Promise<T> {
  arpMonitor.clear();
  const stop = arpMonitor.ask(VIP, `${NETWORK}.250`, 100);
  try {
    return await work();
  } finally {
    stop();
    const gaps = vipClaims().flatMap(({ atMs, mac }, at, all) => {
      const earlier = all[at - 1];
      return earlier === undefined ? [] : [{ ms: Math.round(atMs - earlier.atMs), isChange: earlier.mac !== mac }];
    });
    const longest = (isChange: boolean): number =>
      gaps.reduce((most, gap) => (gap.isChange === isChange ? Math.max(most, gap.ms) : most), 0);
    process.stdout.write(
      `the virtual IP was silent for ${longest(true)} ms when its holder changed, otherwise for ${longest(false)} ms\n`,
    );
  }
}

/** Waits until the member reboots. Returns whether another one then holds the virtual IP and has a quorum. */
async function isServedDuringReboot(member: VmClusterMember): Promise<boolean> {
  const { console: screen } = member.vm();
  screen.skip();
  await screen.expect(/reboot: Restarting system/, 2 * LONG_MS);
  const rebootedMs = performance.now();
  const findClaim = async () => vipClaims().find(({ atMs }) => atMs > rebootedMs);
  const { mac } = await until("an ARP reply for the virtual IP", findClaim, { limitMs: LONG_MS, everyMs: 500 });
  const holder = members.find((each) => each.mac === mac) ?? member;
  return holder !== member && (await run(holder, "k0s kubectl get --raw /readyz || true")) === "ok";
}

step("three controllers form a cluster", async () => {
  for (const number of NUMBERS) {
    const name = `n${number}`;
    const tokenArguments = ["join-token", "n11", "--role", "controller", "--expiry", "1h"];
    const document = documentOf(number, name === "n11" ? undefined : await operator.must(tokenArguments, COMMAND_MS));
    const member = await prepareVmClusterMember(image, directory, { name, number, site, document });
    members.push(member);
    await member.start();
    await member.ready();
    await operator.enroll(member.vm(), name, LONG_MS, document);
    await operator.waitInService(name, LONG_MS);
  }
});

step("an upgrade that fails on the first controller leaves the others running the old release", async () => {
  await runOnAll(`touch ${K0S_FAILURE_MARKER}; sync`);
  const before = await bootIds();
  expect(await whileProbingVip(upgradeAll)).toEqual({ exitCode: 1, outcomes: ["back", "untouched", "untouched"] });
  await expectSettledOn(THIS_VERSION);
  expect((await bootIds()).filter((id) => before.includes(id))).toHaveLength(2);
  await runOnAll(`rm ${K0S_FAILURE_MARKER}; sync`);
});

step("one command upgrades all three, and the virtual IP is served while each reboots", async () => {
  const served = Promise.all(members.map(isServedDuringReboot));
  served.catch(() => undefined);
  expect(await whileProbingVip(upgradeAll)).toEqual({ exitCode: 0, outcomes: ["good", "good", "good"] });
  expect(await served).toEqual([true, true, true]);
  await expectSettledOn("2.0.0-dev");
});
