import { expect, test } from "bun:test";
import { postUpgradeLockRequest } from "../../../k0s/cluster/requests.ts";
import { createAutoUpgradeNode } from "../../../test/support/auto-upgrade-node.ts";
import { UPGRADE_GRANT_UNIT, createUpgradeLockGrantWatcher } from "./grant-watch.ts";

test("an idle controller makes one request per poll and starts the grant unit only when a worker asks", async () => {
  const { host } = createAutoUpgradeNode("role: controller\n");
  const watch = createUpgradeLockGrantWatcher({ host, emit: () => undefined, mayHaveWorkers: () => true });
  await watch.round();
  expect(host.calls.filter((call) => !call.startsWith("files.readText"))).toEqual([expect.stringMatching(/^http /)]);
  await postUpgradeLockRequest(host, "n2", { id: "1", version: "1.1.0" });
  await watch.round();
  expect(host.unitTable.get(UPGRADE_GRANT_UNIT)?.activeState).toBe("active");
});

test("a node that cannot have workers makes no requests", async () => {
  const { host } = createAutoUpgradeNode("role: single\n");
  await createUpgradeLockGrantWatcher({ host, emit: () => undefined, mayHaveWorkers: () => false }).round();
  expect(host.calls).toEqual([]);
});
