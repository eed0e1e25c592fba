/** Test case: the router of a node with a static address is replaced by the lab's, which has another subnet. */
import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { FIRST_BOOT_TIMEOUT_MS, renderTestNodeDocument } from "../../../sandbox/container/cluster.ts";
import { LAB_HOST_NAME } from "../../../sandbox/container/dhcp.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import { BRIDGE_NAME, CONTAINER_LAB_GATEWAY_ADDRESS } from "../../../sandbox/container/network.ts";
import { runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { runCctlOrThrow, startCctl } from "../cluster-file/run.ts";
import { eventually } from "../harness/eventually.ts";

const SHOP = { name: "shop", number: 41, role: "single" } as const;
const OLD = { address: "198.51.100.77", gateway: "198.51.100.1", dns: "198.51.100.1" };
const NEW = { address: "10.0.2.141", gateway: CONTAINER_LAB_GATEWAY_ADDRESS, dns: "10.0.2.1" };
const MISTYPED = { ...NEW, address: "10.0.20.141" };

export async function expectStaticNodeFollowsNewRouter(lab: ContainerLab): Promise<void> {
  const { operator, network } = lab;
  const node = lab.create(SHOP.name, SHOP.number);
  const operatorCA = readFileSync(join(operator.directory, "store/operator-ca.pem"), "utf8");
  const renderDocument = ({ address, gateway, dns }: typeof OLD): string => {
    const fields = `links: [{match: host0, addresses: [${address}/24], gateway: ${gateway}}]\ndns: {servers: [${dns}]}\n`;
    const api = `api: ${JSON.stringify({ enabled: true, operatorCA })}`;
    return renderTestNodeDocument({ ...SHOP, fields }, [SHOP]).replace(/^api: .*/m, api);
  };
  const moveArguments = (settings: typeof OLD): readonly string[] => {
    writeFileSync(join(operator.directory, "shop.yaml"), renderDocument(settings));
    return ["cluster", "move", SHOP.name, "--file", "shop.yaml", "--yes"];
  };
  const setOldRouter = (verb: "add" | "delete"): Promise<string> =>
    runProgramOrThrow([...network.enter, "ip", "address", verb, `${OLD.gateway}/24`, "dev", BRIDGE_NAME]);
  const listAddresses = async (): Promise<readonly string[]> =>
    (await node.shell.must("ip -4 -o address show dev host0")).match(/(?<=inet )[\d.]+/g) ?? [];
  const listPodDnsServers = async (): Promise<readonly string[]> =>
    (await node.shell.must("cat /run/systemd/resolve/resolv.conf")).match(/(?<=^nameserver ).*/gm) ?? [];
  const waitFor = (what: string, check: () => Promise<void>) => eventually(what, () => check().then(() => true));
  const waitForLease = () =>
    waitFor("the lease to work", async () => {
      expect(await listAddresses()).toEqual([OLD.address, node.address]);
      expect(await node.shell.must("ip route get 192.0.2.1")).toContain(`via ${NEW.gateway} `);
      expect(await listPodDnsServers()).toContain(NEW.dns);
      await node.shell.must(`resolvectl query --cache=no -4 ${LAB_HOST_NAME}`);
    });

  await setOldRouter("add");
  node.placeDocument(renderDocument(OLD));
  await node.start();
  const [, fingerprint = ""] = await node.console.expect(/^fingerprint: (SHA256:\S{43})/m, FIRST_BOOT_TIMEOUT_MS);
  const trust = (address: string) =>
    operator.must(["trust", address, "--fingerprint", fingerprint, "--name", SHOP.name]);
  await eventually("the static address", () => trust(OLD.address));
  await operator.waitInService(SHOP.name, FIRST_BOOT_TIMEOUT_MS);
  await setOldRouter("delete");

  // A container's console takes no input, so the test sends the request that the key `e` sends.
  const added = await fetch("http://localhost/v1/network/lease", {
    method: "PUT",
    unix: `/proc/${node.initPid()}/root/run/corium/api.sock`,
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ interface: "host0" }),
  });
  expect(await added.json()).toEqual({ address: node.address, warnings: [] });
  await waitForLease();
  await operator.must(["trust", node.address, "--fingerprint", fingerprint]);
  await runCctlOrThrow(operator, ["diff", SHOP.name]);

  const mistake = startCctl(operator, moveArguments(MISTYPED));
  await waitFor("the mistyped address", async () => expect(await listAddresses()).toEqual([MISTYPED.address]));
  await node.cut();
  mistake.process.kill("SIGKILL");
  await node.start();
  await waitForLease();
  await operator.waitInService(SHOP.name, FIRST_BOOT_TIMEOUT_MS);

  expect(await runCctlOrThrow(operator, moveArguments(NEW))).toContain(`is reachable at ${NEW.address}:`);
  expect(await listAddresses()).toEqual([NEW.address]);
  expect(await listPodDnsServers()).toEqual([NEW.dns]);
  await waitFor("the lease's check to pass", async () => {
    const { health } = await operator.waitInService(SHOP.name, FIRST_BOOT_TIMEOUT_MS);
    expect(health.checks.map(({ code }) => code)).not.toContain("console-lease");
  });
}
