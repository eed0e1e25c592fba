// budget: 3600 s
// needs: network namespaces, dnsmasq, nft, wireguard-go, wg
/** A node behind NAT gets a management tunnel while it is in service. Each case continues from the previous one. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import type { NodeAnswer } from "../../api/wire.ts";
import { runProgramOrThrow } from "../../sandbox/container/process.ts";
import { CLAIM_LINE_PATTERN, cctlPath } from "../../sandbox/qemu/node.ts";
import { startVm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { createTestLan, type NamespacePrefix } from "../netboot/lan.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { runOnLaptop } from "./harness/laptop.ts";
import { createNatSite, HUB_ENDPOINT } from "./harness/nat-site.ts";

setDefaultTimeout(1_800_000);
const SLOW_MS = 900_000;
const [LAN_ADDRESS, TUNNEL_ADDRESS] = ["192.0.2.11", "10.200.7.11"];

const lan = await createTestLan();
const site = await createNatSite(lan, LAN_ADDRESS);
const [onSite, remote] = [lan.laptop, site.hub.enter];
const vm = await startVm({
  name: "tunnel",
  memoryMiB: 1536,
  disks: [
    { ...(await createSystemDiskOverlay(await getTestImage(), lan.directory)), bootIndex: 1 },
    { serial: "media", sizeMiB: 128 },
  ],
  tap: { ...(await lan.addTap()), hasIpxeRom: false },
});
afterAll(async () => {
  await vm.stop();
  await site.close();
  await lan.close();
});

const hub = {
  endpoint: HUB_ENDPOINT,
  publicKey: site.hub.publicKey,
  network: "10.200.7.0/24",
  operators: ["10.200.0.0/24"],
};
const KERNEL_ARGS = { node: { kernelArgs: ["consoleblank=7"] } };
let publicKey = "";
/** Added storage stays until a reset, so every later file has it too. */
let storage = {};

const sh = (script: string): Promise<string> => vm.shell.must(script, SLOW_MS);
const cctl = (from: NamespacePrefix, line: string) =>
  runOnLaptop({ ...lan, laptop: from }, "tunnel", [cctlPath, ...line.split(" ")]);

async function cctlOrThrow(from: NamespacePrefix, line: string): Promise<string> {
  const { exitCode, output } = await cctl(from, line);
  if (exitCode !== 0) throw new Error(`cctl ${line} exited with ${exitCode}:\n${output}`);
  return output;
}

function writeClusterFile(fields: object, settings: object = {}): void {
  const all = { cluster: { name: "shop" }, firewall: { operators: ["192.0.2.2"] }, ...settings };
  const machines = [{ name: "till", role: "single", address: LAN_ADDRESS, document: storage }];
  writeFileSync(join(lan.directory, "shop.yaml"), JSON.stringify({ all, ...fields, machines }));
}

/** Writes the node's running document with other `wireguard` entries. */
async function writeNodeDocument(wireguard: readonly object[]): Promise<void> {
  const running = parse(await sh("cat /etc/corium/config.yaml")) as object;
  writeFileSync(join(lan.directory, "node.yaml"), JSON.stringify({ ...running, wireguard }));
}

/** Waits until k0s runs, every health check passes and the node matches its document. */
function waitUntilHealthy(from: NamespacePrefix, address: string): Promise<NodeAnswer> {
  const probe = async (): Promise<NodeAnswer | false> => {
    const { output } = await cctl(from, `status ${address} --output json`);
    const node = JSON.parse(/^\{[^]*\}/m.exec(output)?.[0] ?? "{}") as NodeAnswer;
    return (
      node.phase === "in-service" && node.health.checks.every(({ ok }) => ok) && node.config.state === "in-sync" && node
    );
  };
  return until(`a healthy node at ${address}`, probe, { limitMs: SLOW_MS, everyMs: 10_000 });
}

async function waitForNextBoot(): Promise<void> {
  await vm.console.expect(/phase: /, SLOW_MS);
  await vm.shell.waitReady(SLOW_MS);
  await markClockSynchronized(vm.shell);
}

const readHubEndpoints = (): Promise<string> =>
  runProgramOrThrow([...remote, "wg", "show", site.hub.name, "endpoints"]);

test("a node enters service without a tunnel", async () => {
  const [, code, fingerprint] = await vm.console.expect(CLAIM_LINE_PATTERN, SLOW_MS);
  await vm.shell.waitReady(SLOW_MS);
  await markClockSynchronized(vm.shell);
  await cctlOrThrow(onSite, "pki init --name tester");
  await cctlOrThrow(onSite, `enroll ${LAN_ADDRESS} --code ${code} --fingerprint ${fingerprint} --name till --yes`);
  writeClusterFile({});
  await cctlOrThrow(onSite, "cluster apply -f shop.yaml --yes --timeout 10m");
});

test("it gets a new disk only with --add-storage, together with the file's other changes", async () => {
  storage = {
    disks: [{ name: "media", device: { serial: "media" }, mountPoint: "/srv/media" }],
    node: { sysctls: { "vm.swappiness": "7" } },
  };
  writeClusterFile({});
  const apply = "cluster apply -f shop.yaml --yes --timeout 10m";
  expect(await cctl(onSite, apply)).toMatchObject({ exitCode: 1, output: expect.stringContaining("--add-storage") });
  expect(await cctl(onSite, "diff -f shop.yaml")).toMatchObject({ exitCode: 5 });
  expect(await cctlOrThrow(onSite, `${apply} --add-storage --dry-run`)).toContain("serial media");
  expect(await vm.writeCount("media")).toBe(0);
  expect(await cctlOrThrow(onSite, `${apply} --add-storage`)).toContain("storage added; configuration applied");
  await sh("mountpoint /srv/media && echo data >/srv/media/precious");
  expect(await cctlOrThrow(onSite, `${apply} --add-storage`)).toContain("no change");
  expect(await sh("cat /srv/media/precious /proc/sys/vm/swappiness")).toBe("data\n7");
  await cctlOrThrow(onSite, "diff -f shop.yaml");
});

test("it gets its tunnel only with --tunnel, while the hub is down and without a restart of k0s", async () => {
  const readK0sPid = (): Promise<string> => sh("systemctl show -P MainPID k0scontroller");
  const pid = await readK0sPid();
  await site.setHubUp(false);
  writeClusterFile({ hub });
  const refused = await cctl(onSite, "cluster apply -f shop.yaml --yes --timeout 10m");
  const output = await cctlOrThrow(onSite, "cluster apply -f shop.yaml --tunnel --yes --timeout 10m");
  publicKey = /PublicKey = (\S+)/.exec(output)?.[1] ?? "";
  await site.hub.setPeer(publicKey, "allowed-ips", /AllowedIPs = (\S+)/.exec(output)?.[1] ?? "");
  await site.setHubUp(true);
  await waitUntilHealthy(remote, TUNNEL_ADDRESS);
  expect(refused).toMatchObject({ exitCode: 1, output: expect.stringContaining("--tunnel") });
  expect(await readK0sPid()).toBe(pid);
  expect(await readHubEndpoints()).toContain("198.51.100.7:");
});

test("it is reached again after its public address changes, and takes an apply through the tunnel", async () => {
  await site.setPublicAddress("198.51.100.8");
  await waitUntilHealthy(remote, TUNNEL_ADDRESS);
  expect(await readHubEndpoints()).toContain("198.51.100.8:");
  writeClusterFile({ hub }, KERNEL_ARGS);
  await cctlOrThrow(remote, "cluster apply -f shop.yaml --yes --timeout 10m");
  expect(await sh("cat /etc/corium/config.yaml")).toContain("consoleblank=7");
});

test("a reset and a shutdown warn only through the tunnel", async () => {
  const planReset = (from: NamespacePrefix, address: string) =>
    cctlOrThrow(from, `reset ${address} --destroy-cluster --dry-run`);
  expect(await planReset(remote, TUNNEL_ADDRESS)).toContain("tunnel hub0, WHICH YOU ARE CONNECTED THROUGH");
  expect(await planReset(onSite, LAN_ADDRESS)).not.toContain("CONNECTED THROUGH");
  expect((await cctl(remote, `shutdown ${TUNNEL_ADDRESS}`)).output).toContain("through tunnel hub0");
  expect(await cctlOrThrow(remote, "cluster shutdown -f shop.yaml --dry-run")).toContain("through tunnel hub0");
});

test("a removal through the tunnel warns, and is rolled back with the same key", async () => {
  await writeNodeDocument([]);
  const { exitCode, output } = await cctl(
    remote,
    `apply ${TUNNEL_ADDRESS} -f node.yaml --tunnel --confirm-within 10s --yes`,
  );
  expect((await waitUntilHealthy(remote, TUNNEL_ADDRESS)).overlay).toMatchObject([{ publicKey }]);
  expect(output).toMatch(/CUTS YOUR CONNECTION[^]*was rolled back/);
  expect(exitCode).not.toBe(0);
});

test("a power loss with the hub down rolls back an unconfirmed removal and addition, and k0s starts", async () => {
  await site.setHubUp(false);
  await writeNodeDocument([{ name: "spare0", address: "10.201.0.1/32", generateKey: true }]);
  const output = await cctlOrThrow(onSite, `apply ${LAN_ADDRESS} -f node.yaml --tunnel --confirm-within 30m --yes`);
  expect(await sh("wg show interfaces")).toBe("spare0");
  expect(output).toContain(await sh("wg show spare0 public-key"));
  await vm.reset();
  vm.console.skip();
  await waitForNextBoot();
  await waitUntilHealthy(onSite, LAN_ADDRESS);
  expect(await sh("wg show all public-key")).toBe(`hub0\t${publicKey}`);
  expect(await sh("systemctl list-jobs; systemctl --failed; ls -R /etc/systemd/network")).not.toContain("spare0");
});

test("an upgrade's trial boot succeeds with the hub down, and the tunnel returns with the hub", async () => {
  vm.console.skip();
  const rebooted = vm.console.expect(/reboot: Restarting system/, 2 * SLOW_MS).then(waitForNextBoot);
  await Promise.all([cctlOrThrow(onSite, `upgrade ${LAN_ADDRESS} --kernel-args --yes`), rebooted]);
  expect(await sh("cat /proc/cmdline")).toContain("consoleblank=7");
  await waitUntilHealthy(onSite, LAN_ADDRESS);
  await site.setHubUp(true);
  await waitUntilHealthy(remote, TUNNEL_ADDRESS);
});

test("a confirmed removal leaves neither the interface nor its key", async () => {
  writeClusterFile({}, KERNEL_ARGS);
  await cctlOrThrow(onSite, "cluster apply -f shop.yaml --tunnel --yes --timeout 10m");
  expect(await sh("wg show interfaces; find /etc/systemd /var/lib/corium/etc -name '*hub0*'")).toBe("");
  await waitUntilHealthy(onSite, LAN_ADDRESS);
});
