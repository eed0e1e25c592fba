import { expect, test } from "bun:test";
import { type NodePod, parsePodPage } from "../../k0s/membership/pods.ts";
import { findPodRegressions, buildPodExpectations } from "./workload.ts";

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
