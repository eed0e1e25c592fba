/**
 * Tests moving the cluster's address to each of two extra interfaces and back to the original one, which cctl uses
 * throughout.
 */
import { expect } from "bun:test";
import { parse, stringify } from "yaml";
import { waitForK0s } from "../harness/k0s-after-boot.ts";
import type { SingleVmNode } from "../harness/one-node.ts";
import { MACHINE } from "./links.ts";

const SLOW_MS = 600_000;
const [FIRST, SECOND] = MACHINE.extraNicMacs;
const LEASED = "10.0.2.15";
const DIAGNOSTICS = "ip address; systemctl list-jobs; journalctl -b -n 60 --no-pager -u corium-apid -u k0scontroller";

const run = (node: SingleVmNode, script: string): Promise<string> =>
  node.shell.must(`{ ${script}; } || { ${DIAGNOSTICS}; false; }`, SLOW_MS);

async function moveTo(node: SingleVmNode, document: object, address: string): Promise<void> {
  const file = node.file("move.yaml", stringify(document));
  // QEMU's forwarded port does not move, so `--to` keeps cctl on it.
  const flags = ["--file", file, "--address", address, "--to", `127.0.0.1:${node.port}`, "--yes"];
  const moved = await node.operator.cctl(["cluster", "move", "node1", ...flags], SLOW_MS);
  expect(moved.stdout, `${moved.stderr}\n${await run(node, DIAGNOSTICS)}`).toContain(`moved to ${address};`);
  await run(node, `grep -F ${address} /etc/k0s/k0s.yaml`);
  await run(node, `systemctl show -p Requires k0scontroller | grep -F corium-address@${address}.service`);
  await run(node, `k0s kubectl get nodes -o json | grep -F '"${address}"'`);
}

/** The test cases by name, which site.vm.test.ts runs on its shared node. */
export const CASES: Record<string, (node: SingleVmNode) => Promise<void>> = {
  "the node moves to an address on another interface, to a third, and back": async (node) => {
    const running = parse(await run(node, "cat /etc/corium/config.yaml")) as object;
    await moveTo(node, { ...running, links: [{ match: FIRST, addresses: ["192.168.77.2/24"] }] }, "192.168.77.2");
    await moveTo(node, { ...running, links: [{ match: SECOND, addresses: ["192.168.78.2/24"] }] }, "192.168.78.2");
    await run(node, "! ip address | grep -F 192.168.77.2");
    await moveTo(node, running, LEASED);
    // The node reports the move as pending until its pods have restarted with a new boot.
    await node.shell.must("sync", SLOW_MS);
    await node.cut();
    await node.switchOn();
    await waitForK0s(node);
    expect(await node.operator.must(["diff", "node1", "--output", "json"], SLOW_MS)).toContain("in-sync");
  },
};
