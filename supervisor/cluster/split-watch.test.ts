import { evaluateVerdict } from "../../api/checks/report.ts";
import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import { K0S_JOIN_TOKEN_PATH } from "../../k0s/paths.ts";
import { createInMemoryState } from "../../state/open.ts";
import { makeDocument } from "../../test/support/document-fixture.ts";
import { type FakeCluster, NEWER_CLUSTER, ORIGINAL_CLUSTER, serveClusters } from "../../test/support/fake-clusters.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createFakeJoinToken } from "../../test/support/first-boot.ts";
import { createClusterSplitWatcher } from "./split-watch.ts";

const document = makeDocument({
  role: "controller",
  cluster: { endpoint: "k8s.example.net" },
  ha: { enabled: true, virtualIP: "192.0.2.9/24", authPass: "secret", unicastPeers: ["192.0.2.2"] },
});

function controller(clusters: Record<string, FakeCluster | undefined>) {
  const [host, state] = [fakeHost(), createInMemoryState()];
  host.put(K0S_JOIN_TOKEN_PATH, createFakeJoinToken("controller-bootstrap", "CA", "https://[2001:db8::1]:9443"));
  serveClusters(host, () => clusters);
  const memoryPath = "/run/corium/split.json";
  const watch = createClusterSplitWatcher({ host, state, memoryPath, emit: () => {}, document: () => document });
  return { watch, events: () => state.events.last().map(({ severity, message }) => `${severity}: ${message}`) };
}

test.each([
  ["the cluster's endpoint", "k8s.example.net"],
  ["the virtual IP", "192.0.2.9"],
  ["a VRRP peer", "192.0.2.2"],
  ["the server in its join token", "[2001:db8::1]"],
])("a controller is unhealthy if %s serves an older cluster, and reports that once", async (_, address) => {
  const { watch, events } = controller({ own: NEWER_CLUSTER, [address]: ORIGINAL_CLUSTER });
  await watch.round();
  await watch.round();
  const message = `this controller and the one at ${address.replaceAll(/[[\]]/g, "")} run separate clusters, created at 2026-03-01T10:00:00Z and 2026-01-01T10:00:00Z; the usual cause is a power loss during a join; this node has the newer cluster: save what you need from it, reset the node with \`cctl reset NODE --destroy-cluster\`, and join it again`;
  expect(events()).toEqual([`error: ${message}`]);
  expect(asChecksWithFixes(watch.healthProblems())).toEqual([{ name: "split cluster", message }]);
  expect(evaluateVerdict(watch.healthProblems())).toBe("unhealthy");
});

test("the original cluster's controller is told not to reset itself, until the other one is gone", async () => {
  const clusters: Record<string, FakeCluster | undefined> = { own: ORIGINAL_CLUSTER, "192.0.2.9": NEWER_CLUSTER };
  const { watch } = controller(clusters);
  await watch.round();
  expect(asChecksWithFixes(watch.healthProblems())[0]?.message).toContain(
    "this node has the original cluster, so do not reset it",
  );
  clusters["own"] = undefined;
  await watch.round();
  expect(asChecksWithFixes(watch.healthProblems())).toHaveLength(1);
  Object.assign(clusters, { own: ORIGINAL_CLUSTER, "192.0.2.9": ORIGINAL_CLUSTER });
  await watch.round();
  expect(asChecksWithFixes(watch.healthProblems())).toEqual([]);
});

test("controllers that are in the same cluster or do not respond are not reported", async () => {
  const { watch, events } = controller({ own: ORIGINAL_CLUSTER, "192.0.2.9": ORIGINAL_CLUSTER });
  await watch.round();
  expect([events(), asChecksWithFixes(watch.healthProblems())]).toEqual([[], []]);
});
