/**
 * An in-memory node with an upgrade timer, including its release source, its cluster, and fakes for staging and the
 * trial boot.
 */
import type { IndexedRelease } from "../../lib/bundle/index-model.ts";
import { signReleaseIndex } from "../../lib/bundle/index-signature.ts";
import { BUNDLE_KEYRING_FILE } from "../../lib/bundle/model.ts";
import type { AutomaticAnswer } from "../../api/auto-upgrade.ts";
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import { ADMIN_KUBECONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { createStateStore } from "../../state/open.ts";
import { beginOperation, type OperationHandle } from "../../state/runner.ts";
import type { AutoUpgradeDependencies } from "../../supervisor/upgrade/auto/model.ts";
import { buildAutoUpgradeStatus } from "../../supervisor/upgrade/auto/report.ts";
import { createCurrentDocumentReader } from "../../supervisor/node/document/current-document.ts";
import { copyDatabase } from "./copied-database.ts";
import { fakeHost } from "./fake-host.ts";
import { type FakeK0s, fakeK0s } from "./fake-k0s.ts";
import { fakeKube } from "./fake-k0s/kube.ts";
import { fakeNodesApi, FAKE_KUBECONFIG } from "./fake-nodes-api.ts";
import { recordBaseline } from "./in-service.ts";
import { sampleReleaseIndex, sampleListedRelease, createReleaseSigningKey } from "./releases.ts";

export const TEST_RELEASE_SOURCE_URL = "https://releases.example.net/corium";
export const testReleaseSigner = await createReleaseSigningKey();

export const autoUpgradeDocument = (upgrades: string, role = "single"): string =>
  `role: ${role}\nupgrades: {${upgrades}, source: {url: "${TEST_RELEASE_SOURCE_URL}"}}\n` +
  (role === "worker" ? "join: {tokenFrom: {file: /etc/corium/secrets/token}}\n" : "");

/** Simulates the controllers n1, n2 and n3 and the upgrade Lease. */
export function fakeControllers(): FakeK0s {
  const kube = fakeKube("n1", "n2", "n3");
  const controlPlane = { members: ["n1", "n2", "n3"], withoutLease: ["n1"] };
  return fakeK0s({ isAlwaysUp: true, kube, controlPlane, on: { etcd: () => kube.failure } });
}

interface Slots {
  target?: UpgradeAnswer["target"] | undefined;
  failed: UpgradeAnswer["failed"];
  /** Maps each bundle URL to the release that staging it writes to the slot. */
  readonly bundles: Map<string, IndexedRelease>;
  readonly stagedUrls: string[];
  onStage?: () => unknown;
  /** If set, a trial boot is refused with this reason. */
  refusal?: string;
  /** The trial boot's operation, once the other slot is armed. */
  trial?: OperationHandle;
}

export function createAutoUpgradeNode(
  document: string,
  releases: readonly IndexedRelease[] = [sampleListedRelease("1.1.0")],
  cluster = fakeControllers(),
  hostname = "n1",
) {
  const host = fakeHost({
    files: {
      [BUNDLE_KEYRING_FILE]: testReleaseSigner.certificate,
      [KUBELET_KUBECONFIG_PATH]: FAKE_KUBECONFIG,
      [ADMIN_KUBECONFIG_PATH]: FAKE_KUBECONFIG,
    },
    programs: { k0s: cluster.program },
    units: { "corium-upgrade-finish.service": {}, "corium-upgrade-grant.service": {} },
  });
  const state = createStateStore(copyDatabase());
  recordBaseline(state, document);
  const baseline = state.baseline.get();
  if (baseline !== undefined) state.baseline.set({ ...baseline, hostname });
  const running = sampleListedRelease("1.0.0");
  const slots: Slots = { failed: [], bundles: new Map(), stagedUrls: [] };
  const ports = { host, state, version: running.version };
  const begin = (kind: "stage" | "upgrade"): OperationHandle => {
    const run = beginOperation(ports, kind, { kind: "document" });
    if (!run.ok) throw new Error(`${run.error.kind} is in the way`);
    return run.value;
  };
  const upgrades: AutoUpgradeDependencies["upgrades"] = {
    status: async () =>
      ok({
        architecture: "amd64",
        running,
        failed: slots.failed,
        snapshots: [],
        ...(slots.target && { target: slots.target }),
      }),
    async stage({ url = "" }) {
      const run = begin("stage");
      slots.stagedUrls.push(url);
      const bundle = slots.bundles.get(url);
      await slots.onStage?.();
      if (bundle === undefined) run.fail(`${url} answers 404`);
      else {
        slots.target = { ...bundle, state: "staged" };
        run.succeed();
      }
      return ok({ operation: run.id, ended: Promise.resolve() });
    },
    async apply({ isDryRun }) {
      const to = slots.target;
      if (to === undefined || slots.refusal !== undefined) return fail("refused", slots.refusal ?? "nothing is staged");
      const started = {
        plan: { from: running, to, k0s: "same" as const, effects: [], oneWay: [] },
        ended: Promise.resolve(),
      };
      if (isDryRun) return ok(started);
      slots.trial = begin("upgrade");
      state.meta.set("trial", "{}");
      slots.target = { ...to, state: "trial" };
      return ok({ ...started, operation: slots.trial.id });
    },
  };
  const serve = (text: string): void =>
    host.setHttp(async (request) =>
      request.url.startsWith(TEST_RELEASE_SOURCE_URL)
        ? ok({ status: 200, body: new TextEncoder().encode(text), url: request.url })
        : fakeNodesApi(cluster.kube)(request),
    );
  const publish = (offered: readonly IndexedRelease[]): void => {
    for (const release of offered) slots.bundles.set(`${TEST_RELEASE_SOURCE_URL}/${release.file}`, release);
    serve(signReleaseIndex(sampleReleaseIndex(offered, host.clock.nowMs()), testReleaseSigner.privateKey));
  };
  publish(releases);
  const signal = new AbortController().signal;
  const automatic: AutoUpgradeDependencies = {
    ...ports,
    paths: { stateDir: "/var/lib/corium" },
    signal,
    running,
    upgrades,
  };
  return {
    ...ports,
    automatic,
    cluster,
    slots,
    serve,
    publish,
    /** Returns the messages of the events of this kind, oldest first. */
    events: (kind: string): readonly string[] =>
      state.events.last().flatMap((event) => (event.kind === kind ? event.message : [])),
    report(runs = running): AutomaticAnswer | undefined {
      const known = createCurrentDocumentReader(state)();
      const standing = { running: runs, failed: slots.failed };
      return known && buildAutoUpgradeStatus(state, known.document, { standing, nowMs: host.clock.nowMs() });
    },
  };
}

export type AutoUpgradeNode = ReturnType<typeof createAutoUpgradeNode>;

/** Calls `then` during each wait between two upgrade attempts. */
export function onUpgradeRetryWait({ host }: AutoUpgradeNode, then: (waits: number) => unknown): void {
  const sleep = host.clock.sleep.bind(host.clock);
  let waits = 0;
  host.clock.sleep = async (ms, signal) => {
    if (ms >= 120_000) await then((waits += 1));
    return sleep(ms, signal);
  };
}

/** Simulates a failed trial boot, after which the node is back on its old release. */
export function simulateFailedTrial({ slots }: AutoUpgradeNode): void {
  if (slots.target === undefined || slots.trial === undefined) throw new Error("no release is on trial");
  slots.trial.end({ phase: "rolled-back", failureReason: "a panic" });
  slots.failed = [{ ...slots.target, at: "2026-01-01T00:00:00.000Z", reason: "a panic" }];
  slots.target = undefined;
}
