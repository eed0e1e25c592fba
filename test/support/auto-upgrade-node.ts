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
import type { ExecResult } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { beginOperation, type OperationHandle } from "../../state/runner.ts";
import type { AutoUpgradeDependencies } from "../../supervisor/upgrade/auto/model.ts";
import { buildAutoUpgradeStatus } from "../../supervisor/upgrade/auto/report.ts";
import { createCurrentDocumentReader } from "../../supervisor/node/current-document.ts";
import { fakeHost, type FakeProgram } from "./fake-host.ts";
import { fakeKube } from "./fake-kube.ts";
import { fakeNodesApi, FAKE_KUBECONFIG } from "./fake-nodes-api.ts";
import { recordBaseline } from "./in-service.ts";
import { sampleReleaseIndex, sampleListedRelease, createReleaseSigningKey } from "./releases.ts";

export const TEST_RELEASE_SOURCE_URL = "https://releases.example.net/corium";
export const testReleaseSigner = await createReleaseSigningKey();

export const autoUpgradeDocument = (upgrades: string, role = "single"): string =>
  `role: ${role}\nupgrades: {${upgrades}, source: {url: "${TEST_RELEASE_SOURCE_URL}"}}\n` +
  (role === "worker" ? "join: {tokenFrom: {file: /etc/corium/secrets/token}}\n" : "");

/** Simulates the controllers n1, n2 and n3 and the upgrade Lease. */
export function fakeControllers() {
  const kube = fakeKube("n1", "n2", "n3");
  const cluster = {
    kube,
    alive: ["n2", "n3"],
    lease: undefined as Record<string, unknown> | undefined,
    leaseNotes: {},
  };
  let beat = 0;
  const program: FakeProgram = (request, fake): ReturnType<FakeProgram> => {
    const { argv, stdinText } = request;
    if (kube.failure !== undefined) return kube.failure;
    if (argv[1] === "etcd") {
      return JSON.stringify({ members: Object.fromEntries(["n1", "n2", "n3"].map((n) => [n, `https://${n}:2380`])) });
    }
    if (argv[3] === "leases") {
      const resourceVersion = String((beat += 1));
      const items = cluster.alive.map((name) => ({
        metadata: { name: `k0s-ctrl-${name}`, resourceVersion },
        spec: { holderIdentity: name },
      }));
      return JSON.stringify({ items });
    }
    if (argv[2] !== "create" && argv[3] !== "lease") return kube.program(request, fake);
    if (argv[2] !== "get") {
      const written = JSON.parse(stdinText || (argv.at(-1) ?? "")) as {
        spec: object;
        metadata: { annotations: object };
      };
      cluster.lease = { ...cluster.lease, ...written.spec };
      Object.assign(cluster.leaseNotes, written.metadata.annotations);
    }
    const metadata = { resourceVersion: "1", annotations: cluster.leaseNotes };
    const absent: Partial<ExecResult> = { exitCode: 1, stderr: 'leases "corium-upgrade" not found' };
    return cluster.lease ? JSON.stringify({ metadata, spec: cluster.lease }) : absent;
  };
  return { cluster, program, api: fakeNodesApi(kube) };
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
  { cluster, program, api } = fakeControllers(),
  hostname = "n1",
) {
  const host = fakeHost({
    files: {
      [BUNDLE_KEYRING_FILE]: testReleaseSigner.certificate,
      [KUBELET_KUBECONFIG_PATH]: FAKE_KUBECONFIG,
      [ADMIN_KUBECONFIG_PATH]: FAKE_KUBECONFIG,
    },
    programs: { k0s: program },
    units: { "corium-upgrade-finish.service": {}, "corium-upgrade-grant.service": {} },
  });
  const state = createInMemoryState();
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
      ok({ running, failed: slots.failed, snapshots: [], ...(slots.target && { target: slots.target }) }),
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
        : api(request),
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
