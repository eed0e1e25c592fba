// budget: 420 s
// needs: keepalived
/**
 * Tests the virtual IP on three controllers with keepalived configured as k0s does it: who acquires it, who keeps it,
 * and what a client on the link sees. Real keepalived runs in network namespaces behind a bridge.
 */
import { afterAll, afterEach, beforeAll, describe, expect, setDefaultTimeout } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createVipAnnounceHook } from "../../cctl/cluster/restarts.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { sendGratuitousArp } from "../../k0s/vip/probe.ts";
import { renderSimKeepalivedConfig } from "../qemu/k0s-sim/keepalived.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";

setDefaultTimeout(240_000);

const VIP = "10.0.0.50";
const needs = ["network namespaces", "keepalived"];
const tag = `cor${process.pid % 100_000}`;
const client = `${tag}c`;
/** The nodes' namespaces, in order of increasing address. */
const nodes = [1, 2, 3].map((index) => `${tag}n${index}`);
const [lowest = "", middle = "", highest = ""] = nodes;
const directory = mkdtempSync(join(tmpdir(), "keepalived-"));
const env = { PATH: `${process.env["PATH"] ?? ""}:/usr/sbin:/sbin` };

function ip(...argv: readonly string[]): string {
  const result = spawnSync("ip", argv, { encoding: "utf8", env });
  if (result.status !== 0) throw new Error(`ip ${argv.join(" ")}: ${result.stderr}`);
  return result.stdout;
}

beforeAll(() => {
  if (!needs.every((need) => isPrerequisiteMet(need))) return;
  for (const space of [client, ...nodes]) ip("netns", "add", space);
  ip("-n", client, "link", "add", "eth0", "type", "bridge");
  ip("-n", client, "link", "set", "eth0", "up");
  ip("-n", client, "addr", "add", "10.0.0.1/24", "dev", "eth0");
  nodes.forEach((space, index) => {
    ip("-n", client, "link", "add", `v${index}`, "type", "veth", "peer", "name", "eth0", "netns", space);
    ip("-n", client, "link", "set", `v${index}`, "master", "eth0", "up");
    ip("-n", space, "link", "set", "eth0", "up");
    ip("-n", space, "addr", "add", `10.0.0.${index + 2}/24`, "dev", "eth0");
  });
});
afterAll(() => {
  for (const space of [client, ...nodes]) spawnSync("ip", ["netns", "del", space], { env });
  rmSync(directory, { recursive: true, force: true });
});

const running = new Map<string, Bun.Subprocess>();
const stop = async (...spaces: readonly string[]): Promise<void> => {
  for (const space of spaces) {
    running.get(space)?.kill("SIGTERM");
    await running.get(space)?.exited;
    running.delete(space);
  }
};
afterEach(() => stop(...nodes));

const K0S = {
  apiVersion: "k0s.k0sproject.io/v1beta1",
  kind: "ClusterConfig",
  metadata: { name: "k0s", namespace: "kube-system" },
};

const start = (...spaces: readonly string[]): void => startWith("abc", ...spaces);

function startWith(authPass: string, ...spaces: readonly string[]): void {
  const instance = { virtualIPs: [`${VIP}/24`], interface: "eth0", authPass, virtualRouterID: 51 };
  const controlPlaneLoadBalancing = { enabled: true, keepalived: { vrrpInstances: [instance] } };
  for (const space of spaces) {
    const config = join(directory, `${space}.conf`);
    writeFileSync(config, renderSimKeepalivedConfig({ ...K0S, spec: { network: { controlPlaneLoadBalancing } } }));
    const pids = ["--pid", "--vrrp_pid"].flatMap((flag) => [flag, join(directory, `${space}${flag}`)]);
    const argv = ["keepalived", "--dont-fork", "--use-file", config, "--no-syslog", ...pids];
    const path = Bun.which("ip", env) ?? "ip";
    const child = Bun.spawn([path, "netns", "exec", space, ...argv], { env, stdout: "ignore", stderr: "ignore" });
    running.set(space, child);
  }
}

const holders = (): readonly string[] =>
  nodes.filter((space) => ip("-n", space, "addr", "show", "dev", "eth0").includes(`${VIP}/24`));

/** Waits until exactly one node holds the virtual IP and that node is among the given ones. */
async function waitForHolder(...among: readonly string[]): Promise<string> {
  for (;;) {
    const [one, ...more] = holders();
    if (one !== undefined && more.length === 0 && among.includes(one)) return one;
    await Bun.sleep(100);
  }
}

/** Polls for six seconds, which covers several advertisement rounds, and returns every set of holders seen. */
async function holdersOverTime(): Promise<readonly string[]> {
  const seen = new Set<string>();
  for (let poll = 0; poll < 60; poll += 1) {
    seen.add(holders().join("+"));
    await Bun.sleep(100);
  }
  return [...seen];
}

const macOf = (space: string): string => /ether (\S+)/.exec(ip("-n", space, "link", "show", "eth0"))?.[1] ?? "";
/** Returns the MAC address that the client has cached for the virtual IP, without sending a packet. */
const clientCachedMac = (): string => /lladdr (\S+)/.exec(ip("-n", client, "neigh", "show", VIP))?.[1] ?? "";
const pingVip = (): number | null =>
  spawnSync("ip", ["netns", "exec", client, "ping", "-c1", "-W1", VIP], { env, stdio: "ignore" }).status;

describe("the virtual IP as k0s configures it", () => {
  testNeeding(needs, "a starting or restarting controller never takes it over, whatever its address", async () => {
    start(lowest);
    expect(await waitForHolder(lowest)).toBe(lowest);
    start(middle, highest);
    expect(await holdersOverTime()).toEqual([lowest]);
    // Upgrading the holder moves the virtual IP once, not twice.
    await stop(lowest);
    const next = await waitForHolder(middle, highest);
    start(lowest);
    expect(await holdersOverTime()).toEqual([next]);
  });

  testNeeding(needs, "after a full shutdown, any two of the three elect a holder", async () => {
    for (const missing of nodes) {
      const present = nodes.filter((space) => space !== missing);
      start(missing);
      await waitForHolder(missing);
      await stop(missing);
      start(...present);
      expect(present).toContain(await waitForHolder(...present));
      await stop(...present);
    }
  });

  for (const [what, first, others] of [
    ["the highest address", highest, [lowest, middle]],
    ["the lowest address", lowest, [middle, highest]],
  ] as const) {
    testNeeding(needs, `the holder, with ${what}, pauses and resumes: clients end up at the final holder`, async () => {
      start(first);
      await waitForHolder(first);
      start(...others);
      expect(pingVip()).toBe(0);
      expect(clientCachedMac()).toBe(macOf(first));
      const pid = running.get(first)?.pid ?? 0;
      const signal = (name: string): void => {
        const children = spawnSync("pgrep", ["-P", String(pid)], { encoding: "utf8" }).stdout.split("\n");
        spawnSync("kill", [`-${name}`, String(pid), ...children.filter((each) => each !== "")]);
      };
      signal("STOP");
      // The stopped node's kernel still has the address and would respond to it.
      while (!others.some((space) => holders().includes(space))) await Bun.sleep(100);
      await Bun.sleep(2_000);
      signal("CONT");
      await Bun.sleep(2_000);
      const last = await waitForHolder(...nodes);
      while (clientCachedMac() !== macOf(last)) await Bun.sleep(100);
      expect(pingVip()).toBe(0);
    });
  }
});

describe("rotating the password, with the holder last", () => {
  const host = createRealHost();
  const inside = (space: string, ...argv: readonly string[]) =>
    host.exec({ argv: ["ip", "netns", "exec", space, ...argv], timeoutMs: 20_000 });
  /** Ping simulates the API server, which stops with keepalived and comes up a few seconds after it. */
  const serve = (space: string, isUp: boolean) =>
    inside(space, "sh", "-c", `echo ${isUp ? 0 : 1} > /proc/sys/net/ipv4/icmp_echo_ignore_all`);

  async function restart(space: string): Promise<void> {
    await serve(space, false);
    await stop(space);
    startWith("new", space);
    await Bun.sleep(6_000);
    await serve(space, true);
  }

  async function startAll(): Promise<void> {
    start(highest);
    await waitForHolder(highest);
    start(lowest, middle);
    expect(pingVip()).toBe(0);
  }

  /** Counts lost replies while a client pings twenty times a second during `work`. */
  async function countLostPings(
    work: () => Promise<unknown>,
  ): Promise<{ readonly asked: number; readonly lost: number }> {
    const ping = Bun.spawn(["ip", "netns", "exec", client, "ping", "-O", "-i0.05", VIP], { env, stdout: "pipe" });
    const printed = new Response(ping.stdout).text();
    await work();
    ping.kill("SIGINT");
    const [text, replyPattern] = [await printed, /(?<=icmp_seq=)\d+(?= ttl)/g];
    // The last reply may still be in flight.
    const asked = Number(/(\d+) packets transmitted/.exec(text)?.[1]) - 1;
    return { asked, lost: asked - new Set(text.match(replyPattern)?.filter((seq) => Number(seq) <= asked)).size };
  }

  /** Simulates a client that resolves the address again while two nodes respond, and picks this one. */
  const setClientNeighbor = (space: string) =>
    ip("-n", client, "neigh", "replace", VIP, "lladdr", macOf(space), "dev", "eth0", "nud", "reachable");

  testNeeding(
    needs,
    "with plain restarts, two nodes hold the address and a client loses replies from the one that stops",
    async () => {
      await startAll();
      const during = await countLostPings(async () => {
        await restart(lowest);
        while (holders().length < 2) await Bun.sleep(100);
        await restart(middle);
        setClientNeighbor(highest);
        await restart(highest);
      });
      process.stderr.write(`rotation by restarts alone: ${JSON.stringify({ during })}\n`);
      expect(during.lost).toBeGreaterThan(0);
      expect(await waitForHolder(...nodes)).not.toBe(highest);
    },
  );

  testNeeding([...needs, "arping"], "with ARP announcements, the client ends up at the single holder", async () => {
    await startAll();
    const toNode = (label: string) => ({ label });
    const hook = createVipAnnounceHook(host, nodes.map(toNode), async ({ label: space }) => {
      const exec: typeof host.exec = ({ argv }) => inside(space, ...argv);
      return holders().includes(space) && sendGratuitousArp({ ...host, exec }, "eth0", VIP);
    });
    const rolloutStep = (space: string, remaining: readonly string[], work: () => Promise<unknown>) =>
      hook(toNode(space), remaining.map(toNode), work);
    const before = await countLostPings(() => Bun.sleep(2_000));
    const during = await countLostPings(async () => {
      await rolloutStep(lowest, [middle, highest], () => restart(lowest));
      await rolloutStep(middle, [highest], () => restart(middle));
      setClientNeighbor(highest);
      await rolloutStep(highest, [], () => restart(highest));
    });
    expect(clientCachedMac()).toBe(macOf(await waitForHolder(lowest, middle)));
    const after = await countLostPings(() => Bun.sleep(2_000));
    process.stderr.write(`rotation with announcements: ${JSON.stringify({ before, during, after })}\n`);
    expect([before.lost, after.lost]).toEqual([0, 0]);
    expect(during.lost).toBeLessThan(during.asked);
  });
});
