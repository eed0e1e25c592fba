/** Test cases: a power loss during a join leaves an empty etcd database, from which etcd would found a second cluster. */
import { expect } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS } from "../../../sandbox/container/cluster.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { eventually } from "../harness/eventually.ts";
import {
  buildExpectedEtcdMembers,
  FLEET_CONTROLLERS,
  type HaFleet,
  listEtcdMembers,
  waitForFleetStatus,
} from "./fleet.ts";

const MAY_START = "/usr/lib/corium/may-start";
const EMPTY_DATABASE_SCRIPT =
  "rm -rf /var/lib/k0s/etcd/member; install -D -m 600 /dev/null /var/lib/k0s/etcd/member/snap/db";
const SHARED_KEYS = "ca.crt ca.key sa.key sa.pub etcd/ca.crt etcd/ca.key";

/**
 * Replaces n13 with a blank machine. Just before k0s starts, the machine gets what the power loss leaves: the cluster's
 * keys and the database. Without `isCleanedUp`, the database stays, as it did in earlier releases.
 */
async function joinWithLeftovers(fleet: HaFleet, { isCleanedUp }: { isCleanedUp: boolean }): Promise<ContainerNode> {
  await fleet.lab.destroy(fleet.node("n13"));
  await fleet.must("forget", "n13");
  const tokenName = `leftovers-${isCleanedUp}`;
  const node = await fleet.enroll("n13", 13, fleet.documentOf("n13", { tokenName }));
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
async function resetSplitController(fleet: HaFleet): Promise<void> {
  await fleet.must("reset", "n13", "--destroy-cluster", "--yes", "--confirm", "n13");
  await fleet.node("n13").console.expect(/waiting: a claim with a new document/, FIRST_BOOT_TIMEOUT_MS);
  expect(await listEtcdMembers(fleet.node("n11"))).toEqual(buildExpectedEtcdMembers(["n11", "n12"]));
}

export async function expectSplitJoinFails(fleet: HaFleet): Promise<void> {
  const node = await joinWithLeftovers(fleet, { isCleanedUp: false });
  await node.console.expect(
    /this controller and the one at 10\.0\.2\.\d+ run separate clusters/,
    FIRST_BOOT_TIMEOUT_MS,
  );
  await eventually("the first boot to fail", async () =>
    JSON.stringify((await waitForFleetStatus(fleet, "n13")).health).includes("cctl retry"),
  );
  expect(await node.shell.must("systemctl is-active k0scontroller || true")).toBe("inactive");
  await resetSplitController(fleet);
}

export async function expectLeftoverDatabaseIgnored(fleet: HaFleet): Promise<void> {
  const node = await joinWithLeftovers(fleet, { isCleanedUp: true });
  await fleet.operator.waitInService("n13", FIRST_BOOT_TIMEOUT_MS);
  expect(await node.shell.must("journalctl -u k0scontroller -g 'removing the empty'")).toContain("etcd database");
  expect(await listEtcdMembers(node)).toEqual(buildExpectedEtcdMembers(FLEET_CONTROLLERS));
}

export async function expectSplitControllerUnhealthy(fleet: HaFleet): Promise<void> {
  const node = fleet.node("n13");
  await eventually("n13 to leave etcd", () => node.shell.must("k0s etcd leave && echo left"));
  await node.shell.must(`systemctl stop k0scontroller; ${EMPTY_DATABASE_SCRIPT}`, FIRST_BOOT_TIMEOUT_MS);
  await node.reboot();
  const { health } = await eventually("n13 to report the split", async () => {
    const status = await waitForFleetStatus(fleet, "n13");
    return JSON.stringify(status.health).includes("split cluster") && status;
  });
  expect(health.verdict).toBe("unhealthy");
  expect(JSON.stringify(health)).toContain("this node has the newer cluster");
  await resetSplitController(fleet);
}
