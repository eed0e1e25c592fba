/**
 * A blank machine with the real API, first boot and cctl. Its files are in memory, except those under `ROOT`, on which
 * the real restic works.
 */
import { existsSync, mkdirSync, rmSync } from "node:fs";
import type { OpenNodeConnection } from "../../lib/client/connection.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { readRestoreRecord, writeRestoreRecord } from "../../state/restored.ts";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import { VOLUME_RESTORE_UNIT, runVolumeRestoreJob } from "../../supervisor/volume-restore/operation.ts";
import { activeFakeUnit } from "../stories/story-node.ts";
import { pathWithRestic } from "../runner/needs.ts";
import { fakeApi } from "../support/fake-api.ts";
import { fakeHost } from "../support/fake-host.ts";
import { k0sOf } from "../support/fake-k0s.ts";
import { createFakeBootstrapServices, createFirstBootMachine, powerOnFirstBootMachine } from "../support/first-boot.ts";
import {
  SAMPLE_K0S_ARCHIVE,
  createTestRestoreService,
  installRestoreTools,
  serializeTestDatabase,
} from "../support/restoring.ts";
import { type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { SAMPLE_BACKUP_CONTENT, SAMPLE_BACKUP_FACTS, encryptSampleBackup } from "../support/sample-backup.ts";
import {
  CLUSTER_ID,
  DATABASE,
  DESTINATION,
  DISK,
  NAMED,
  NEVER_COPIED,
  OPERATOR,
  PHOTOS,
  ROOT,
  UPLOADS,
  shell,
} from "./depot.ts";

const FINGERPRINT = `SHA256:${"A".repeat(43)}`;
export const MOUNT_TABLE = `1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 8:2 /var ${ROOT} rw - ext4 /dev/sda2 rw\n`;

export const renderDocument = (name: string, s3?: object): string =>
  JSON.stringify({
    role: "single",
    cluster: { name: "shop" },
    node: { name },
    volumes: { path: `${DISK}/volumes` },
    backup: {
      enabled: true,
      recipients: [OPERATOR.recipient],
      s3,
      volumes: { path: s3 ? undefined : `${ROOT}/copies`, directories: [NAMED] },
    },
  });

const real = createRealHost({ path: pathWithRestic });
export const workstation = fakeHost({ nowMs: Date.now() });
await runCctl(workstation, ["pki", "init"]);
workstation.put(
  "/home/ann/.corium/config.yaml",
  `nodes:\n  127.0.0.1:7443: { fingerprint: "${FINGERPRINT}", name: n3 }\n`,
);
workstation.put("/home/ann/.corium/backups.key", OPERATOR.key.reveal(), { mode: 0o600 });
workstation.put("/n3.yaml", renderDocument("n3"));
const backup = await encryptSampleBackup(
  {
    ...SAMPLE_BACKUP_FACTS,
    hostname: "n1",
    cluster: { name: "shop", id: CLUSTER_ID },
    nodes: ["n1", "w1"],
    volumes: [DATABASE, PHOTOS, NEVER_COPIED, UPLOADS].map((path) => ({ path, node: "n1" })),
  },
  {
    ...SAMPLE_BACKUP_CONTENT,
    k0s: SAMPLE_K0S_ARCHIVE,
    database: serializeTestDatabase(),
    document: renderDocument("n1"),
    files: [{ path: "/etc/corium/secrets/s3", mode: 0o600, content: Buffer.from("the bucket's key") }],
  },
  [OPERATOR.recipient],
);
if (!backup.ok) throw new Error(backup.error.message);
workstation.put("/n1.age", backup.value.bytes);

export class Killed extends Error {}

export interface Faults {
  /** Runs before each access to the volumes' disk by the first boot or the restore's unit, and may throw `Killed`. */
  beforeCall?: ((call: string) => void) | undefined;
  freeBytes?: number | undefined;
}

/** No time passes, so nothing times out on a slow machine. */
const stoppedClock = { ...real.clock, monotonicMs: () => 0, sleep: () => Bun.sleep(10) };

export async function createBlankMachine({ keepsRecords = false } = {}) {
  // All tests share the destination, where a restore leaves its records.
  if (!keepsRecords) await shell(`rm -f ${DESTINATION}/takeover-* ${DESTINATION}/rollback-*`);
  rmSync(DISK, { recursive: true, force: true });
  mkdirSync(DISK);
  const machine = createFirstBootMachine(undefined, { "/proc/self/mountinfo": MOUNT_TABLE });
  const { host: fake, state } = machine;
  installRestoreTools(fake);
  const filesystems = [{ target: ROOT, source: "/dev/sda2", fstype: "ext4", size: 2 ** 40, avail: 2 ** 40, used: 0 }];
  fake.programs.set("findmnt", () => JSON.stringify({ filesystems }));
  k0sOf(fake).on("kubectl get persistentvolumes", '{"items":[]}');
  const faults: Faults = {};
  const seen = { unflushed: "", volumesAtK0sInstall: [] as boolean[], argv: [] as string[] };

  function withRealDisk(base: Host, isWorker: boolean): Host {
    const isReal = (call: string): boolean => {
      if (isWorker && call.includes(DISK)) faults.beforeCall?.(call);
      return call.includes(ROOT);
    };
    const files = new Proxy(base.files, {
      get:
        (_, name: keyof Host["files"]) =>
        (path: string, ...more: unknown[]): unknown =>
          Reflect.apply((isReal(`${name} ${path}`) ? real : base).files[name], undefined, [path, ...more]),
    });
    const exec: Host["exec"] = async (request) => {
      const call = request.argv.join(" ");
      seen.argv.push(call);
      if (call.includes("k0s install"))
        seen.volumesAtK0sInstall = [DATABASE, PHOTOS, NAMED].map((path) => existsSync(path));
      if (!isReal(call)) return base.exec(request);
      if (call.startsWith("sync -f")) {
        seen.unflushed = "";
        return base.exec(request);
      }
      const result = await real.exec(request);
      const target = /--target=(\S+)/.exec(call)?.[1];
      if (target && result.exitCode === 0)
        seen.unflushed += await shell(`find ${target} -type f -printf '-o -inum %i '`);
      return result;
    };
    const freeBytes: Host["large"]["freeBytes"] = async (path) =>
      faults.freeBytes === undefined ? (path.includes(ROOT) ? real : base).large.freeBytes(path) : ok(faults.freeBytes);
    const isWaitingForKey = (): boolean => state.operations.running()?.message?.includes("unlock") === true;
    const sleep = (ms: number): Promise<void> => (isWaitingForKey() ? stoppedClock : base.clock).sleep(ms);
    const clock = isWorker ? { ...base.clock, sleep } : { ...stoppedClock, nowMs: () => base.clock.nowMs() };
    return { ...base, files, exec, clock, large: { ...base.large, freeBytes } };
  }

  const repositories = { openBucket: openS3Bucket, workDirectory: `${ROOT}/restic` };
  const createWorker = () => {
    const services = createFakeBootstrapServices(machine);
    return { ...services, ...repositories, host: withRealDisk(services.host, true) };
  };
  let working: Promise<unknown> = Promise.resolve();
  let onKilled = (): void => undefined;
  const start = (work: Promise<unknown>): void => {
    working = work.catch((thrown: unknown) => (thrown instanceof Killed ? onKilled() : Promise.reject(thrown)));
  };
  const startFirstBoot = (): void => start(runBootstrap(createWorker()));
  const startUnit = (): void => start(runVolumeRestoreJob(createWorker()));
  fake.unitTable.set(VOLUME_RESTORE_UNIT, { ...activeFakeUnit, isEnabled: false, onStart: () => ok(startUnit()) });

  const host = withRealDisk(fake, false);
  const stage = async () => (state.operations.running() === undefined ? "idle" : "running");
  const startDaemon = () =>
    fakeApi({
      host,
      state,
      repositories,
      restore: createTestRestoreService(createWorker().host, state, { readInventory: createWorker().readInventory }),
      bootstrap: { state: stage, settled: stage, startUnlessRunning: async () => ok(startFirstBoot()) },
    });
  let api = await startDaemon();

  /** Runs cctl. It is killed before its request number `killAt`, or when the process that it follows is killed. */
  function cctl(command: string, { killAt = Infinity, ...options }: CctlRunOptions & { killAt?: number } = {}) {
    const killed = Promise.withResolvers<{ status: number; out: string; err: string; all: string }>();
    const stop = new AbortController();
    const kill = (onKilled = () => {
      stop.abort();
      killed.resolve({ status: 137, out: "", err: "", all: "" });
    });
    const openConnection: OpenNodeConnection = async () =>
      ok({
        fingerprint: FINGERPRINT,
        certificate: new Uint8Array(),
        isLocked: false,
        close: () => undefined,
        async call({ method, path, body, onLine }) {
          if ((killAt -= 1) === 0) kill();
          if (stop.signal.aborted) return new Promise(() => undefined);
          if (path === "/v1/node") return ok({ status: 200, headers: new Map(), body: '{"macAddresses":[]}' });
          // No pods run here, so the workload counts as running at once.
          const restored = state.baseline.get() && readRestoreRecord(state.meta);
          if (restored?.workload)
            writeRestoreRecord(state.meta, { ...restored, workload: { ...restored.workload, state: "finished" } });
          const content =
            typeof body === "string"
              ? { json: JSON.parse(body) as unknown }
              : body instanceof Uint8Array && { bytes: body };
          const { status, text } = await api.call(method, path, { ...content, signal: stop.signal });
          if (onLine !== undefined) for (const line of text.trim().split("\n")) onLine(line);
          return ok({ status, headers: new Map(), body: onLine === undefined ? text : "" });
        },
      });
    const run = runCctl({ files: workstation.files, clock: stoppedClock }, command.split(" "), {
      ...options,
      openConnection,
    });
    return Promise.race([run, killed.promise]);
  }

  return {
    fake,
    state,
    faults,
    seen,
    cctl,
    startFirstBoot,
    startUnit,
    api: () => api,
    settled: () => working,
    restartDaemon: async () => void (api = await startDaemon()),
    /** Loses what is in RAM, and the content of the restored files that were not flushed. */
    async losePower() {
      await shell(`find ${DISK} -type f \\( -false ${seen.unflushed} \\) -exec truncate -s 0 {} +`);
      seen.unflushed = "";
      const table = fake.text("/proc/self/mountinfo") ?? "";
      powerOnFirstBootMachine(machine);
      fake.put("/proc/self/mountinfo", table);
      api = await startDaemon();
    },
  };
}

export type TestMachine = Awaited<ReturnType<typeof createBlankMachine>>;
