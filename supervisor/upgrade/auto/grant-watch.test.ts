import { expect, test } from "bun:test";
import { postRequest } from "../../../k0s/cluster/requests.ts";
import { timerNode } from "../../../test/support/timer-node.ts";
import { GRANT_UNIT, turnWatcher } from "./grant-watch.ts";

test("an idle controller makes one request per poll and starts the grant unit only when a worker asks", async () => {
  const { host } = timerNode("role: controller\n");
  const watch = turnWatcher({ host, say: () => undefined, mayHaveWorkers: () => true });
  await watch.round();
  expect(host.calls.filter((call) => !call.startsWith("files.readText"))).toEqual([expect.stringMatching(/^http /)]);
  await postRequest(host, "n2", { id: "1", version: "1.1.0" });
  await watch.round();
  expect(host.unitTable.get(GRANT_UNIT)?.activeState).toBe("active");
});

test("a node that cannot have workers makes no requests", async () => {
  const { host } = timerNode("role: single\n");
  await turnWatcher({ host, say: () => undefined, mayHaveWorkers: () => false }).round();
  expect(host.calls).toEqual([]);
});
