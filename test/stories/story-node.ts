/**
 * A node for story tests. The listener, API, gate and database are real, on top of an in-memory machine with a fake k0s
 * that can restart, refuse and crash-loop. cctl reaches it over TLS like any node.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createApi } from "../../supervisor/server/app.ts";
import { createCaChallengeService } from "../../supervisor/server/ca-challenge.ts";
import { createAuthenticator } from "../../supervisor/server/caller.ts";
import { createConnectionRegistry } from "../../supervisor/server/connections.ts";
import { loadOrCreateClaimCode } from "../../supervisor/server/enrollment.ts";
import { listenOnTls } from "../../supervisor/server/listener.ts";
import type { ApiServices } from "../../supervisor/server/services.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { confirmOnNewCaConnection, pendingOperatorCaOf, confirmOrCancelApply } from "../../apply/waiting.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { realRandom } from "../../lib/host/random.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import { fail } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { createLegacyServerCertificate } from "../support/mint-server.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { renderNodeConfig } from "../../render/node-config.ts";
import { openDatabaseForReset } from "../../state/erase.ts";
import { type NodeStateStore, openState } from "../../state/open.ts";
import type { BootstrapControl } from "../../supervisor/node/lifecycle/bootstrap-control.ts";
import { executeReset } from "../../supervisor/operations/reset.ts";
import { createResetService } from "../../supervisor/operations/reset-service.ts";
import type { StatusCollectors } from "../../supervisor/status/sources.ts";
import { createNodeStatusService } from "../../supervisor/status/status.ts";
import { createEncryptedVolumeService } from "../../supervisor/node/storage/volumes.ts";
import { recordOpenApiViolations } from "../openapi/validate-response.ts";
import { writeEmptyDatabase } from "../support/copied-database.ts";
import { type FakeHost, type FakeUnit, fakeHost } from "../support/fake-host.ts";
import { type FakeK0s, fakeK0s } from "../support/fake-k0s.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { parseOwnDocument } from "../../supervisor/node/document/own-document.ts";

/** The inputs of a first boot besides the document. */
export interface BootstrapInputs {
  readonly addresses?: RecordedNodeIps;
  /** Returns the secret for a field. Without it, the rendered files keep their placeholders. */
  readonly secretOf?: (field: string) => string;
}

export interface StoryNode {
  readonly address: string;
  readonly fingerprint: string;
  readonly code: () => string;
  readonly machine: FakeHost;
  readonly k0s: FakeK0s;
  readonly state: NodeStateStore;
  readonly services: ApiServices;
  readonly boot: { mode: "disk" | "live"; readonly slot: "A" };
  /** Simulates a bootstrap by creating its files, units, baseline and marker. */
  readonly bootstrap: (text: string, inputs?: BootstrapInputs) => void;
  /** Resolves when a reset that was started has finished. */
  readonly settled: () => Promise<void>;
  /** Stops accepting connections, as a machine does that is off. */
  readonly disconnect: () => Promise<void>;
  /** Accepts connections again, at the same address. */
  readonly reconnect: () => Promise<void>;
  readonly close: () => Promise<void>;
}

const machineId = "0123456789abcdef0123456789abcdef";

/** Creating a certificate is slow, so they are reused in turn. No test starts this many nodes. */
const CERTIFICATE_POOL_SIZE = 128;
const certificatePool: Promise<CertificateAndKey>[] = [];
let startedNodes = 0;

const takeServerCertificate = (): Promise<CertificateAndKey> =>
  (certificatePool[startedNodes++ % CERTIFICATE_POOL_SIZE] ??= createLegacyServerCertificate({
    hostname: "corium",
    nowMs: Date.now(),
    random: realRandom,
  }));

export async function startStoryNode(
  collectorOverrides: Partial<StatusCollectors> = {},
  address = "127.0.0.1",
  version = "0.3.0",
): Promise<StoryNode> {
  const directory = mkdtempSync(join(tmpdir(), "corium-story-"));
  const real = { database: join(directory, "corium.db"), marker: join(directory, "bootstrapped") };
  writeEmptyDatabase(real.database);
  const opened = openState(real);
  if (!opened.ok) throw new Error(opened.error.message);
  const state = opened.value;
  const k0s = fakeK0s({ slowness: 0 });
  const machine = fakeHost({
    nowMs: Date.now(),
    files: {
      "/etc/machine-id": `${machineId}\n`,
      "/etc/os-release": `PRETTY_NAME="Corium ${version}"\n`,
      "/proc/self/mountinfo": "",
      "/proc/sys/kernel/osrelease": "6.12.48\n",
      "/proc/sys/kernel/hostname": "corium\n",
    },
    programs: {
      k0s: k0s.program,
      systemctl: () => "",
      sync: () => "",
      journalctl: () =>
        `${JSON.stringify({ __REALTIME_TIMESTAMP: "1769860800000000", _SYSTEMD_UNIT: "k0scontroller.service", MESSAGE: "k0s is up" })}\n`,
    },
  });
  const paths = nodePaths();
  const server = await takeServerCertificate();
  const fingerprint = fingerprintOfPem(server.certificate) ?? "";
  machine.put(`${paths.apiDir}/server.pem`, server.privateKey + server.certificate, { mode: 0o600 });
  const enrollment = await loadOrCreateClaimCode(machine, paths.enrollment, fingerprint);
  if (!enrollment.ok) throw new Error(enrollment.error.message);
  const parse = (text: string, nowMs = machine.clock.nowMs()): ReturnType<ApiServices["config"]["parse"]> =>
    parseOwnDocument(state, text, { nowMs });
  const code = (): string => {
    const stored = JSON.parse(machine.text(paths.enrollment) ?? "{}") as { readonly code?: string };
    return stored.code ?? "";
  };

  const stage = async () => (state.baseline.get() === undefined ? "waiting" : "done");
  const bootstrap: BootstrapControl = {
    state: stage,
    settled: stage,
    read: async () => undefined,
    startUnlessRunning: async () => ok(undefined),
  };
  const volumes = createEncryptedVolumeService(machine, state);
  const collectors: StatusCollectors = {
    arrays: async () => [],
    mounts: async () => [],
    volumes: () => volumes.read(volumes.known()),
    care: async () => undefined,
    overlay: async () => [],
    firewall: async () => undefined,
    ha: async () => undefined,
    addresses: async () => [],
    readiness: async () => ({ isReady: true }),
    hardware: async () => ({}),
    ...collectorOverrides,
  };
  const boot: StoryNode["boot"] = { mode: "disk", slot: "A" };
  const connections = createConnectionRegistry();
  const gate: ApplyDependencies = {
    lastConnection: () => connections.last,
    host: machine,
    paths,
    state,
    version,
    parse: (text, nowMs) => parseOwnDocument(state, text, { nowMs }),
    // Time on the fake machine does not pass on its own, so the hold never expires.
    holdFor: () => new Promise(() => undefined),
  };
  const status = createNodeStatusService({ host: machine, paths, state, boot, version, bootstrap, collectors });
  const services: ApiServices = {
    host: machine,
    paths,
    version,
    state,
    emit: () => undefined,
    enrollment: enrollment.value,
    config: { parse, findOwn: async () => ({ kind: "none" }), redact: () => "(redacted)" },
    bootstrap,
    status: { ...status, disks: async () => ok([]) },
    apply: {
      apply: (request) => handleApplyRequest(gate, request),
      greet: (connection) => confirmOnNewCaConnection(gate, connection),
      resume: (operation, options) => confirmOrCancelApply(gate, operation, options),
    },
    caChallenge: createCaChallengeService(machine),
    connections,
    volumes,
    arrayStarts: { stopped: async () => ok([]), start: () => Promise.reject(new Error("not in a story")) },
    unfinishedJoins: { free: async () => ok([]) },
    reset: createResetService({
      host: machine,
      paths,
      state,
      version,
      readInventory: async () => ok({ disks: [], arrays: [], unknown: [] }),
    }),
    disks: {
      plan: async () => fail("no-baseline", "this node has no arrays"),
      begin: () => ({ kind: "busy", operation: "none", message: "operation none (apply) is running; wait for it" }),
    },
  };
  const breaches: string[] = [];
  const listen = (port: number) =>
    listenOnTls({
      port,
      address,
      certificate: server.certificate,
      privateKey: server.privateKey,
      authenticate: createAuthenticator(state, machine.clock, () => pendingOperatorCaOf(state)),
      connections,
      handle: recordOpenApiViolations(createApi(services).fetch, breaches),
    });
  let listener = await listen(0);
  const { port } = listener;
  const reconnect = async (): Promise<void> => {
    await listener.close();
    listener = await listen(port);
  };
  const readInventory: Parameters<typeof executeReset>[0]["readInventory"] = async () =>
    ok({ disks: [], arrays: [], unknown: [] });
  const clock = createResetClock(machine);
  let resetting: Promise<number> | undefined;
  machine.unitTable.set("corium-apid.service", { ...activeFakeUnit, onStop: () => void listener.close() });
  machine.unitTable.set("corium-reset.service", {
    ...activeFakeUnit,
    activeState: "inactive",
    onStart: () => {
      const openReal = () => openDatabaseForReset(real);
      const common = { paths, version, readInventory, openErasable: openReal, emit: () => undefined };
      resetting = executeReset({ ...common, host: { ...machine, clock } }).then(async (status) => {
        // A node that has kept its claim comes back with the same key pair.
        if (state.baseline.get() === undefined && state.claim.get() !== undefined) await reconnect();
        return status;
      });
      return ok(undefined);
    },
  });
  return {
    address: `${address}:${port}`,
    fingerprint,
    code,
    machine,
    k0s,
    state,
    services,
    boot,
    bootstrap: (text, inputs) => simulateBootstrap(text, { state, machine, k0s, marker: real.marker }, inputs),
    settled: async () => {
      await resetting;
    },
    disconnect: () => listener.close(),
    reconnect,
    async close() {
      await resetting;
      await listener.close();
      state.close();
      rmSync(directory, { recursive: true, force: true });
      if (breaches.length > 0) throw new Error(breaches.join("\n"));
    },
  };
}

/**
 * Returns the clock of a reset. A client that follows the reset has a real connection and needs real time to receive the
 * last lines, so a sleep lasts until the node has polled a few times for that client, or for one second.
 */
function createResetClock(machine: FakeHost): FakeHost["clock"] {
  const { clock } = machine;
  async function sleep(ms: number): Promise<void> {
    const original = clock.sleep.bind(clock);
    const polled = Promise.withResolvers<void>();
    const timer = setTimeout(polled.resolve, Math.min(ms, 1000));
    let polls = 0;
    clock.sleep = async (pollMs, signal) => {
      await Bun.sleep(10);
      if (++polls === 5) polled.resolve();
      return original(pollMs, signal);
    };
    await polled.promise;
    clearTimeout(timer);
    clock.sleep = original;
  }
  return { ...clock, sleep };
}

export const activeFakeUnit: FakeUnit = {
  activeState: "active",
  subState: "running",
  loadState: "loaded",
  isEnabled: true,
  restarts: 0,
  result: "success",
  mainPid: 9,
  journal: ["2026-01-31T12:00:00+0000 k0s is up"],
};

function simulateBootstrap(
  text: string,
  { state, machine, k0s, marker }: Pick<StoryNode, "state" | "machine" | "k0s"> & { readonly marker: string },
  { addresses = {}, secretOf }: BootstrapInputs = {},
): void {
  const { document, findings } = parseOwnDocument(state, text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  const hostname = document.node.name ?? "corium-01234567";
  machine.put("/proc/sys/kernel/hostname", `${hostname}\n`);
  const put = (path: string, content: string, mode: number): void => {
    machine.put(path, content, { mode });
    if (path.startsWith("/etc/")) machine.put(`/var/lib/corium${path}`, content, { mode });
  };
  const files = renderNodeConfig({ document, hostname, machineId, addresses }).files.map((file) => ({
    ...file,
    content: file.content.replace(/<secret:([^>]+)>/g, (all, field: string) => secretOf?.(field) ?? all),
  }));
  for (const file of files) put(file.path, file.content, file.mode);
  put("/etc/corium/config.yaml", text, 0o600);
  machine.unitTable.set("k0scontroller.service", { ...activeFakeUnit });
  machine.sync();
  const atMs = machine.clock.nowMs();
  const stored = state.documents.add({ text, atMs, requester: { kind: "document" }, origin: "enroll" });
  state.baseline.set({
    document: stored,
    hostname,
    machineId,
    addresses,
    k0sVersion: k0s.version,
    inputHash: "0123456789abcdef",
    renderVersion: RENDER_VERSION,
    secretFingerprints: {},
    rendered: Object.fromEntries(files.map(({ path, content }) => [path, sha256Of(content)])),
    atMs,
  });
  state.meta.set("in-service-at-ms", String(atMs));
  writeFileSync(marker, "");
}
