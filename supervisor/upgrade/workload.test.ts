import { describe, expect, test } from "bun:test";
import { type NodePod, parsePodPage } from "../../k0s/membership/pods.ts";
import { findPodRegressions, inferPodExpectations, buildPodExpectations } from "./workload.ts";

/**
 * Converts minutes since the first boot to a timestamp. The upgrade starts at minute 60 and the node boots again at
 * minute 62.
 */
const at = (minutes: number): string => new Date(Date.UTC(2026, 0, 1, 0, minutes)).toISOString();
const [FIRST_BOOT_MS, UPGRADE_START_MS, BOOT_MS] = [Date.parse(at(0)), Date.parse(at(60)), Date.parse(at(62))];

const RAN = { ready: true, state: { running: { startedAt: at(1) } } };
const RUNS = { ready: true, state: { running: { startedAt: at(63) } } };
const UNREADY = { ...RUNS, ready: false };
const STUCK = { state: { waiting: { reason: "ContainerCreating" } } };
const crash = (minutes: number) => ({
  terminated: { reason: "Error", startedAt: at(minutes), finishedAt: at(minutes) },
});
const CRASHES = { state: { waiting: { reason: "CrashLoopBackOff" } }, lastState: crash(63) };

/** Creates a pod of the Deployment `web`. `name` consists of its ReplicaSet's hash and its own suffix. */
function pod(name: string, container: object, overrides: { metadata?: object; spec?: object; status?: object } = {}) {
  const hash = name.split("-")[0];
  const ownerReferences = [{ kind: "ReplicaSet", name: `web-${hash}`, controller: true }];
  const labels = { "pod-template-hash": hash };
  const item = {
    metadata: { name: `web-${name}`, namespace: "shop", uid: name, labels, ownerReferences, ...overrides.metadata },
    spec: overrides.spec,
    status: { startTime: at(1), containerStatuses: [container], ...overrides.status },
  };
  return parsePodPage(200, JSON.stringify({ items: [item] }))?.pods[0] as NodePod;
}

const rejected = { status: { phase: "Failed", reason: "UnexpectedAdmissionError" } };
const staticPod = (name: string) => ({
  metadata: { name, ownerReferences: [{ kind: "Node", name: "n1", controller: true }] },
});

test.each<[string, NodePod[], NodePod[], string[]]>([
  ["a pod that stays unready counts", [pod("a-1", RAN)], [pod("a-1", UNREADY)], ["shop/web-a-1 is not ready"]],
  ["a replacement from another ReplicaSet that runs is enough", [pod("a-1", RAN)], [pod("b-1", RUNS)], []],
  ["a replacement that can't start counts", [pod("a-1", RAN)], [pod("b-1", STUCK)], ["shop/web-b-1 is starting"]],
  ["one more replica does not count", [pod("a-1", RAN)], [pod("a-1", RUNS), pod("a-2", STUCK)], []],
  ["a new workload does not count", [], [pod("a-1", CRASHES)], []],
  ["a pod that left the node does not count", [pod("a-1", RAN)], [], []],
  [
    "a pod that is being deleted does not count",
    [pod("a-1", RAN)],
    [pod("a-1", RAN, { metadata: { deletionTimestamp: at(61) } })],
    [],
  ],
  [
    "an evicted pod does not count",
    [pod("a-1", RAN)],
    [pod("a-2", {}, { status: { phase: "Failed", reason: "Evicted" } })],
    [],
  ],
  [
    "a Job's pod does not count",
    [pod("a-1", RAN, { spec: { restartPolicy: "Never" } })],
    [pod("a-1", STUCK, { spec: { restartPolicy: "Never" } })],
    [],
  ],
  [
    "a broken replica does not count when the good one has left",
    [pod("a-1", RAN), pod("a-2", CRASHES)],
    [pod("a-2", CRASHES)],
    [],
  ],
  [
    "a pod that ran between two crashes may crash again",
    [pod("a-1", { ...RAN, lastState: crash(55) })],
    [pod("a-1", CRASHES)],
    [],
  ],
  [
    "a pod that ran between two crashes must start again",
    [pod("a-1", { ...RAN, lastState: crash(55) })],
    [pod("a-1", STUCK)],
    ["shop/web-a-1 is starting"],
  ],
  [
    "a pod that crashed long ago must not crash now",
    [pod("a-1", { ...RAN, lastState: crash(5) })],
    [pod("a-1", CRASHES)],
    ["shop/web-a-1 is in CrashLoopBackOff"],
  ],
  ["a pod that the kubelet rejected once does not count", [pod("a-1", RAN)], [pod("a-1", {}, rejected)], []],
  [
    "a rejected replacement counts",
    [pod("a-1", RAN)],
    [pod("a-1", {}, rejected), pod("a-2", {}, rejected)],
    ["shop/web-a-2 has failed (UnexpectedAdmissionError)"],
  ],
  [
    "one static pod does not make up for another",
    [pod("a-1", RAN, staticPod("nllb"))],
    [pod("a-2", STUCK, staticPod("nllb")), pod("a-3", RUNS, staticPod("other"))],
    ["shop/nllb is starting"],
  ],
])("%s", (_name, before, now, stopped) => {
  expect(findPodRegressions(buildPodExpectations(before, UPGRADE_START_MS, FIRST_BOOT_MS), now, BOOT_MS)).toEqual(
    stopped,
  );
});

describe("with a record from an older release", () => {
  const unreadySince = (minutes: number) => ({
    status: { conditions: [{ type: "Ready", status: "False", lastTransitionTime: at(minutes) }] },
  });

  test.each<[string, NodePod, string[], number]>([
    ["a pod that became unready during the reboot counts", pod("a-1", UNREADY, unreadySince(61)), [], 1],
    ["a pod that was unready before does not count", pod("a-1", UNREADY, unreadySince(30)), [], 0],
    ["a pod that the record names does not count", pod("a-1", STUCK), ["web-a-1 has ErrImagePull (image a)"], 0],
    [
      "a pod that came after the upgrade began does not count",
      pod("a-1", STUCK, { status: { startTime: at(63) } }),
      [],
      0,
    ],
    ["a pod that crashes only now counts", pod("a-1", { ...CRASHES, restartCount: 2 }), [], 1],
    ["a pod with many restarts may crash", pod("a-1", { ...CRASHES, restartCount: 40 }), [], 0],
    ["a pod with many restarts must start", pod("a-1", { ...STUCK, restartCount: 40 }), [], 1],
  ])("%s", (_name, now, waitingPods, count) => {
    expect(
      findPodRegressions(inferPodExpectations([now], waitingPods, UPGRADE_START_MS, BOOT_MS), [now], BOOT_MS),
    ).toHaveLength(count);
  });

  test.each([
    [1, "ready"],
    [2, "started"],
  ])("a pod with %d earlier restarts must be %s, whether or not it has already restarted", (restartCount, expected) => {
    for (const container of [
      { ...STUCK, restartCount },
      { ...CRASHES, restartCount: restartCount + 1 },
    ])
      expect(inferPodExpectations([pod("a-1", container)], [], UPGRADE_START_MS, BOOT_MS)).toMatchObject([
        { expected },
      ]);
  });
});
