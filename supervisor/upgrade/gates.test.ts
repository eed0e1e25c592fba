/**
 * Tests gate B with responses captured from a real k0s across reboots of one node. Besides k0s's own pods, the node has
 * a web server, a CronJob and three pods that were already broken: `crashing`, `unready` and `no-image`. `olderRecord`
 * was written by a release that did not record workloads yet.
 */
import { describe, expect, test } from "bun:test";
import type { Document } from "../../config/document.ts";
import { queryNodeReadiness } from "../../k0s/membership/query.ts";
import k0sStatus from "../../k0s/testdata/status-controller.json";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { beginOperation } from "../../state/runner.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { markBootstrapped } from "../../test/support/status-fixture.ts";
import { FAKE_KUBELET_KUBECONFIG, parseDocumentCached } from "../../test/support/two-slots-node.ts";
import { CLOCK_SUSPECT_PATH } from "../node/clock-problem.ts";
import { waitForKubernetesHealthGate } from "./gates.ts";
import type { RecordedKubernetesHealth } from "./regressions.ts";
import { readPreStartHealth, captureKubernetesHealth } from "./inspect.ts";
import before from "./testdata/before.json";
import brokenNetwork from "./testdata/broken-network.json";
import deadKubelet from "./testdata/dead-kubelet.json";
import goodBoot from "./testdata/good-boot.json";

interface Capture {
  readonly bootId: string;
  readonly bootedAt: string;
  readonly at: string;
  readonly node: object;
  readonly lease: object;
  readonly pods: object;
}

const document = parseDocumentCached("role: single\n").document as Document;

/** Creates ports that simulate the node at the moment of the capture. */
async function portsAt(capture: Capture) {
  const host = fakeHost({
    nowMs: Date.parse(capture.bootedAt) + 1000,
    files: { "/var/lib/k0s/kubelet.conf": FAKE_KUBELET_KUBECONFIG, "/proc/cmdline": "" },
    programs: {
      k0s: fakeK0s({ isAlwaysUp: true, on: { status: JSON.stringify(k0sStatus) } }).program,
      ip: () => "[]",
    },
    http: async ({ url }) => {
      const body = url.includes("/pods") ? capture.pods : url.includes("/leases/") ? capture.lease : capture.node;
      return ok({ status: 200, url, body: Buffer.from(JSON.stringify(body)) });
    },
  });
  await host.clock.sleep(Date.parse(capture.at) - host.clock.nowMs());
  const state = { ...createInMemoryState(), bootId: capture.bootId };
  markBootstrapped(state);
  return { host, state, boot: { mode: "disk" } as const };
}

const record = async (): Promise<RecordedKubernetesHealth> => captureKubernetesHealth(await portsAt(before), document);

async function outcomeOf(cluster: RecordedKubernetesHealth, capture: Capture, isClockSuspect = false): Promise<string> {
  const ports = await portsAt(capture);
  if (isClockSuspect) ports.host.put(CLOCK_SUSPECT_PATH, "restored 0\n");
  const host = fakeHost({ nowMs: Date.parse(before.at) });
  const upgrade = beginOperation({ host, state: ports.state, version: "1" }, "upgrade", { kind: "local" });
  const ground = await readPreStartHealth(ports, document);
  if (!upgrade.ok || !ground.ok) throw new Error("failed to set up the trial");
  const trial = { operation: upgrade.value.id, settleMs: 0, before: { ground: ground.value, cluster } };
  const passed = await waitForKubernetesHealthGate({ ports, trial, run: upgrade.value }, document, 0);
  return passed.ok ? "passed" : passed.error.message;
}

describe("gate B", () => {
  test("fails for a dead kubelet although its Node still says Ready", async () => {
    expect(deadKubelet.node.status.conditions).toMatchObject([{ type: "Ready", status: "True" }]);
    expect(await outcomeOf(await record(), deadKubelet)).toEndWith("the kubelet has not reported since this boot");
  });

  test("fails for a broken pod network", async () => {
    expect(await outcomeOf(await record(), brokenNetwork)).toMatch(
      /3 previously running pods are not running: default\/web-\S+ has not started since the reboot/,
    );
  });

  test("fails for pods whose status is from the previous boot", async () => {
    expect(await outcomeOf(await record(), { ...goodBoot, pods: before.pods })).toContain("5 previously running pods");
  });

  test("passes a good boot while a Job's pod starts and the already broken pods stay broken", async () => {
    expect(await outcomeOf(await record(), goodBoot)).toBe("passed");
  });
});

test("the record contains the fields that an older release's gate reads in a rollback", async () => {
  const { isKubeletReporting: _isReporting, pods: _pods, ...olderFields } = await record();
  // The older record was made seconds before the capture, and the kubelet alternates between these two reasons.
  // The older release wrote "has" before the reason, but its gate compares only the number of entries.
  const waitingPods = before.olderRecord.waitingPods.map((text) =>
    text.replace("ErrImagePull", "ImagePullBackOff").replace(" has ", " is in "),
  );
  expect(olderFields).toEqual({ ...before.olderRecord, waitingPods });
});

test("a Node is not ready once its kubelet's Lease has expired, whatever its condition says", async () => {
  const { host, state } = await portsAt(goodBoot);
  expect(await queryNodeReadiness(host, "solo", state.bootId)).toMatchObject({ isReady: true });
  await host.clock.sleep(45_000);
  expect(await queryNodeReadiness(host, "solo", state.bootId)).toEqual({
    isReady: false,
    why: expect.stringContaining("the kubelet stopped reporting"),
  });
});

test("gate B adds the time for which a suspect clock holds k0s back", async () => {
  expect(await outcomeOf(await record(), deadKubelet)).toContain("timed out 0 s after boot");
  expect(await outcomeOf(await record(), deadKubelet, true)).toContain("timed out 120 s after boot");
});
