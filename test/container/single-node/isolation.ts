/** Test cases: a container node is isolated from the host, and persists the same state as a real machine. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { testNeeding } from "../../runner/needs.ts";
import { FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { fetchWebServerPage, NEEDS_REAL_PODS, renderWebServerManifest } from "../harness/workload.ts";

export const listHostLinks = (): readonly string[] => readdirSync("/sys/class/net").toSorted();

export function registerIsolationCases(lab: ContainerLab, node: ContainerNode, linksBefore: readonly string[]): void {
  test("a blank node is claimed with the code on its console and comes into service", async () => {
    expect(await lab.operator.status("solo")).toMatchObject({ phase: "in-service", role: "single" });
    expect(await node.shell.must("hostname")).toBe("solo");
  });

  test("the node has namespaces of its own, and the host has gained no interface", async () => {
    for (const kind of ["mnt", "net", "pid", "uts", "ipc", "cgroup", "time"])
      expect(readlinkSync(`/proc/${node.initPid()}/ns/${kind}`)).not.toBe(readlinkSync(`/proc/self/ns/${kind}`));
    expect(listHostLinks()).toEqual(linksBefore);
  });

  test("the node sees none of the host's disks", async () => {
    expect(await node.shell.must("find /dev -type b; find /sys/block /sys/class/block -mindepth 1")).toBe("");
  });

  test("the node's services can't set the clock, load modules or change the host's sysctls", async () => {
    const status = readFileSync(`/proc/${node.initPid()}/status`, "utf8");
    const capabilities = BigInt(`0x${/^CapBnd:\s+(\w+)/m.exec(status)?.[1]}`);
    const [sysModule, sysTime] = [1n << 16n, 1n << 25n];
    expect(capabilities & (sysModule | sysTime)).toBe(0n);
    const access =
      "for file in vm/swappiness net/ipv4/ip_forward; do findmnt -nfo VFS-OPTIONS -d backward -T /proc/sys/$file; done";
    expect(await node.shell.must(access)).toMatch(/^ro,.*\nrw,/);
  });

  testNeeding([NEEDS_REAL_PODS], "a pod answers through cluster DNS and its Service", async () => {
    await node.kubectl(["apply", "-f", "-"], renderWebServerManifest("web"));
    expect(await fetchWebServerPage(node, "web")).toBe("web\n");
  });

  test.each([
    ["a reboot", () => node.reboot()],
    ["a power cut", () => node.cut().then(() => node.start())],
  ])("%s starts a new boot that keeps the node's identity and drops other changes to /etc", async (_, restart) => {
    const identity = "cat /etc/machine-id /etc/hostname /etc/k0s/k0s.yaml";
    const bootId = "cat /proc/sys/kernel/random/boot_id";
    const before = [await node.shell.must(identity), await node.shell.must(`touch /etc/not-kept; ${bootId}`)];
    await restart();
    await lab.operator.waitInService("solo", FIRST_BOOT_TIMEOUT_MS);
    expect(await node.shell.must(identity)).toBe(before[0] ?? "");
    expect(await node.shell.must(bootId)).not.toBe(before[1]);
    expect((await node.shell.run("test -e /etc/not-kept")).exitCode).toBe(1);
  });
}
