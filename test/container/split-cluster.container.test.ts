// budget: 900 s
/**
 * Tests what follows when a power loss during a join leaves an empty etcd database, from which etcd would found a second
 * cluster. Each test continues from the previous one.
 */
import { afterAll, expect } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { createTestSequence } from "../support/sequence.ts";
import { buildExpectedEtcdMembers, listEtcdMembers, openHaFleet, waitForFleetStatus } from "./ha-cluster/fleet.ts";
import { eventually } from "./harness/eventually.ts";

const fleet = await openHaFleet();
afterAll(() => fleet.close(), FIRST_BOOT_TIMEOUT_MS);
const step = createTestSequence(FIRST_BOOT_TIMEOUT_MS);

const controllers = ["n11", "n13"] as const;
const MAY_START = "/usr/lib/corium/may-start";
const EMPTY_DATABASE_SCRIPT =
  "rm -rf /var/lib/k0s/etcd/*; install -D -m 600 /dev/null /var/lib/k0s/etcd/member/snap/db";
const SHARED_KEYS = "ca.crt ca.key sa.key sa.pub etcd/ca.crt etcd/ca.key";

/**
 * Boots a blank machine as n13. Just before k0s starts, the machine gets what the power loss leaves: the cluster's
 * keys and the database. Without `isCleanedUp`, the database stays, as it did in earlier releases.
 */
async function joinWithLeftovers({ isCleanedUp }: { isCleanedUp: boolean }): Promise<ContainerNode> {
  const tokenName = `leftovers-${isCleanedUp}`;
  const node = await fleet.enroll("n13", 13, fleet.documentOf("n13", { controllers, tokenName }));
  const keys = await fleet.node("n11").shell.must(`tar -C /var/lib/k0s/pki -cz ${SHARED_KEYS} | base64 -w0`);
  await node.shell.must(`cp ${MAY_START} /var/may-start.original
cat >/var/may-start <<'END'
#!/bin/sh -e
if mkdir /run/seeded; then
  mkdir -p /var/lib/k0s/pki
  echo ${keys} | base64 -d | tar -C /var/lib/k0s/pki -xz
  ${EMPTY_DATABASE_SCRIPT}
fi
${isCleanedUp ? "exec /var/may-start.original" : ""}
END
chmod +x /var/may-start; mount --bind /var/may-start ${MAY_START}`);
  await fleet.publishToken(tokenName, "controller");
  return node;
}

/** Follows the advice in the message, and checks that the original cluster is not affected. */
async function resetSplitController(): Promise<void> {
  await fleet.must("reset", "n13", "--destroy-cluster", "--yes", "--confirm", "n13");
  await fleet.node("n13").console.expect(/waiting: a claim with a new document/, FIRST_BOOT_TIMEOUT_MS);
  expect(await listEtcdMembers(fleet.node("n11"))).toEqual(buildExpectedEtcdMembers(["n11"]));
}

step("a controller that founds its own cluster instead of joining never enters service", async () => {
  await fleet.enroll("n11", 11, fleet.documentOf("n11", { controllers }));
  await fleet.operator.waitInService("n11", FIRST_BOOT_TIMEOUT_MS);
  const node = await joinWithLeftovers({ isCleanedUp: false });
  await node.console.expect(
    /this controller and the one at 10\.0\.2\.\d+ run separate clusters/,
    FIRST_BOOT_TIMEOUT_MS,
  );
  await eventually("the first boot to fail", async () =>
    JSON.stringify((await waitForFleetStatus(fleet, "n13")).health).includes("cctl retry"),
  );
  // The unit ends as failed if k0s was still starting its components when it was stopped.
  expect(await node.shell.must("systemctl is-active k0scontroller || true")).toMatch(/^(inactive|failed)$/);
  expect(await node.shell.must("ss -Hltn sport = :6443")).toBe("");
  await resetSplitController();
});

step("a controller joins although an interrupted join left an etcd database", async () => {
  await fleet.lab.destroy(fleet.node("n13"));
  await fleet.must("forget", "n13");
  const node = await joinWithLeftovers({ isCleanedUp: true });
  await fleet.operator.waitInService("n13", FIRST_BOOT_TIMEOUT_MS);
  expect(await node.shell.must("journalctl -u k0scontroller -g 'removing the empty'")).toContain("etcd database");
  expect(await listEtcdMembers(node)).toEqual(buildExpectedEtcdMembers(controllers));
});

step("a controller in service that runs its own cluster reports it", async () => {
  const node = fleet.node("n13");
  // A member that removes itself may stop before it responds, and a second request to it would never return.
  await eventually("n11 to remove n13 from etcd", () =>
    fleet.node("n11").shell.must(`k0s etcd leave --peer-address ${node.address} && echo removed`),
  );
  await node.shell.must(`systemctl stop k0scontroller; ${EMPTY_DATABASE_SCRIPT}`, FIRST_BOOT_TIMEOUT_MS);
  await node.reboot();
  const { health } = await eventually("n13 to report the split", async () => {
    const status = await waitForFleetStatus(fleet, "n13");
    return JSON.stringify(status.health).includes("split cluster") && status;
  });
  expect(health.verdict).toBe("unhealthy");
  expect(JSON.stringify(health)).toContain("this node has the newer cluster");
  await resetSplitController();
});
