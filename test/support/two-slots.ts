/**
 * An in-memory bootstrapped node with two slots. A boot follows GRUB's rules (iso/grub-installed.ts) and then does what the units
 * do: it runs the daemon's recovery, runs the trial if its flag is set, and starts k0s unless it is held. Both releases
 * run this code; the older one's files are invented, as if it had a different renderer.
 */
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { rerenderIfNeeded } from "../../apply/rerender/rerender.ts";
import { type BootEnv, findNewestBootEnv, type BootSlot } from "../../boot/bootenv.ts";
import { k0sMinorOf, type ReleaseMetadata, RELEASE_METADATA_FILE } from "../../lib/bundle/model.ts";
import { computeChunkDigests } from "../../lib/bundle/chunks.ts";
import type { StageUpgradeBody, TrialBootBody } from "../../api/upgrade.ts";
import { derivePartitionUuids } from "../../boot/uuids.ts";
import { fail } from "../../lib/core/app-error.ts";
import { type BootFacts, nodePaths } from "../../lib/core/paths.ts";
import type { HttpClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { createHistoryEntryRepository } from "../../state/entries.ts";
import { type NodeStateStore, createStateStore } from "../../state/open.ts";
import { createOperationRepository } from "../../state/operations.ts";
import type { Database } from "../../state/sqlite.ts";
import type { BackupDependencies } from "../../supervisor/backup/model.ts";
import { k0sStartBlockerPath } from "../../supervisor/node/lifecycle/k0s-hold.ts";
import { recoverInterruptedChanges } from "../../supervisor/operations/startup-recovery.ts";
import { computeBootTimeMs } from "../../supervisor/upgrade/inspect.ts";
import type {
  UpgradeRefusal,
  UpgradeStartResult,
  UpgradeDependencies,
  UpgradeService,
} from "../../supervisor/upgrade/model.ts";
import { trialFlagPath } from "../../supervisor/upgrade/records.ts";
import { createUpgradeService } from "../../supervisor/upgrade/service.ts";
import { runTrialBoot } from "../../supervisor/upgrade/trial.ts";
import { copyDatabase } from "./copied-database.ts";
import { mirrorFileWriteToDisk } from "./fake-disks/mounts.ts";
import { MIRROR_INSTALLATION_ID } from "./fake-disks/system-disks.ts";
import { type FakeHost, fakeHost, MachineDied } from "./fake-host.ts";
import { recordBaseline } from "./in-service.ts";
import {
  TWO_SLOT_DOCUMENTS,
  type SimulatedNodeConditions,
  HEALTHY_NODE_CONDITIONS,
  installOldRelease,
  FAKE_KUBELET_KUBECONFIG,
  createSimulatedNodeHttp,
  createSimulatedNodePrograms,
  parseDocumentCached,
} from "./two-slots-node.ts";
import { buildFakeUpgradeBundle, FakeSlotDisks } from "./two-slots-tools.ts";

export const sampleRelease = (version: string, more: Partial<ReleaseMetadata> = {}): ReleaseMetadata => ({
  version,
  digest: sha256Of(version + JSON.stringify(more)),
  minFrom: "1.0.0",
  architecture: "amd64",
  compatible: "corium-amd64",
  k0sVersion: "v1.36.3+k0s.2",
  renderVersion: RENDER_VERSION,
  stateSchema: 1,
  hashOffsetBytes: 4096,
  rootBytes: 8192,
  bootBytes: 4096,
  ...more,
});

export const OLD_RELEASE = sampleRelease("1.0.0", { renderVersion: RENDER_VERSION - 1 });
export const NEW_RELEASE = sampleRelease("1.1.0");
export const NEXT_K0S_MINOR_RELEASE = sampleRelease("1.1.0", { k0sVersion: "v1.37.0+k0s.0" });

export const TWO_SLOT_DATASTORE_PATH = "/var/lib/k0s/db/state.db";
export const LOCAL_UPGRADE_REQUEST = { requester: { kind: "local" }, isDryRun: false } as const;
const ESP_UUID = derivePartitionUuids(MIRROR_INSTALLATION_ID).esp;
const MAX_BOOTS = 8;
const paths = nodePaths();
export interface TwoSlotMachineOptions {
  readonly kind?: keyof typeof TWO_SLOT_DOCUMENTS;
  readonly isMirrored?: boolean;
  readonly editDocument?: (text: string) => string;
  /** The minimum duration of each sleep. Longer sleeps let a health gate finish in fewer polls. */
  readonly leastSleepMs?: number;
  /** Injects a behavior that no real machine has, for control tests. */
  readonly flaw?: "k0s ignores its hold" | "GRUB keeps the trial";
}

export class TwoSlotMachine {
  readonly host: FakeHost;
  readonly state: NodeStateStore;
  readonly disks: FakeSlotDisks;
  readonly database: Database;
  /** The invariants that were violated during the test. */
  readonly violations: string[] = [];
  /** Every start of k0s, with the output of `files()` at that moment. */
  readonly k0sStarts: { readonly release: ReleaseMetadata; readonly files: string; readonly atMs: number }[] = [];
  /** Returns the node's faults for a given release and time since boot. */
  ails: (release: ReleaseMetadata, sinceMs: number) => Partial<SimulatedNodeConditions> = () => ({});
  onCall: (() => void) | undefined;
  /** Whether an injected crash simulates a power loss or only the death of the process. */
  dies: "power" | "process" = "power";
  freeBytes = 8 * 1024 ** 3;
  backups: BackupDependencies | undefined;
  /** Responds to the requests for hosts under example.net, such as a release server. */
  outsideHttp: HttpClient | undefined;
  running = OLD_RELEASE;
  boots = 0;
  readonly #options: TwoSlotMachineOptions;
  readonly #unit: string;
  #owner = 0;
  #isRebooting = false;
  #loadedUnit: string | undefined;

  /** With `original`, the machine starts as a copy of that idle machine, with its disks, /var and uptime. */
  constructor(options: TwoSlotMachineOptions = {}, original?: TwoSlotMachine) {
    this.database = copyDatabase(original?.database);
    this.#options = options;
    this.#unit = options.kind === "worker" ? "k0sworker.service" : "k0scontroller.service";
    this.disks = new FakeSlotDisks(OLD_RELEASE, options.isMirrored === true);
    const health = () => this.#health();
    const ownHttp = createSimulatedNodeHttp(health, () => ({
      id: this.state.bootId,
      atMs: computeBootTimeMs(this.host.clock),
    }));
    this.host = fakeHost({
      freeBytes: () => this.freeBytes,
      files: {
        "/var/lib/k0s/kubelet.conf": FAKE_KUBELET_KUBECONFIG,
        [TWO_SLOT_DATASTORE_PATH]: "36",
      },
      programs: {
        ...this.disks.programs(),
        ...createSimulatedNodePrograms(health, () => this.running.k0sVersion),
        systemctl: () => ((this.#isRebooting = true), ""),
      },
      units: {
        [this.#unit]: { onStart: () => this.#onK0sStart() },
        "corium-apid.service": {},
        "var-lib-k0s.mount": {},
      },
      http: (request) => ((request.url.includes(".example.net/") && this.outsideHttp) || ownHttp)(request),
      onCall: () => this.onCall?.(),
      onWrite: (path, node) => mirrorFileWriteToDisk(this.disks.machine, path, node),
    });
    const { clock, systemd } = this.host;
    const [sleep, reload] = [clock.sleep.bind(clock), systemd.daemonReload.bind(systemd)];
    clock.sleep = async (ms) => {
      await sleep(Math.max(ms, options.leastSleepMs ?? 0));
      if (clock.monotonicMs() > 3_600_000) throw new Error(`it waits for ever: ${this.last()?.message}`);
      this.show();
    };
    systemd.daemonReload = async () => {
      const done = await reload();
      if (done.ok) this.#loadedUnit = this.host.text(`/etc/systemd/system/${this.#unit}`);
      return done;
    };
    const owners = { self: "", isAlive: (owner: string) => owner === owners.self };
    Object.defineProperty(owners, "self", { get: () => String(this.#owner) });
    const operations = createOperationRepository(
      this.database,
      createHistoryEntryRepository(this.database, "boot"),
      owners,
    );
    this.state = {
      ...createStateStore(this.database),
      operations,
      snapshotTo: (path) => this.host.put(path, "database"),
    };
    Object.defineProperty(this.state, "bootId", { get: () => `boot-${this.boots}` });
    const document = TWO_SLOT_DOCUMENTS[options.kind ?? "sqlite"];
    if (original !== undefined) this.#copyFrom(original);
    else installOldRelease(this.host, this.state, options.editDocument?.(document) ?? document, this.#unit);
    this.#power(original?.disks.booted ?? "A");
    this.#startK0s();
    if (original !== undefined) void sleep(original.host.clock.monotonicMs() - clock.monotonicMs());
  }

  #copyFrom(original: TwoSlotMachine): void {
    const { host, disks } = original;
    disks.machine.disks.forEach((disk, at) => this.disks.machine.disks[at]?.copyFrom(disk));
    for (const path of host.paths("/var/")) this.host.put(path, "", host.node(path));
    this.host.sync();
    this.host.setNow(host.clock.nowMs() - host.clock.monotonicMs() + this.host.clock.monotonicMs());
    for (const [name, unit] of host.unitTable) this.host.unitTable.getOrInsert(name, { ...unit, journal: [] });
    this.violations.push(...original.violations);
    [this.boots, this.#owner] = [original.boots, original.#owner];
  }

  #health = (): SimulatedNodeConditions => ({
    ...HEALTHY_NODE_CONDITIONS,
    ...this.ails(this.running, this.host.clock.monotonicMs()),
  });

  /** Updates the fake files and units to match `ails`. */
  show(): void {
    const { host } = this;
    const { hostname, argument = this.disks.bootedArgs(), nameServer, apiRestarts, isMounted } = this.#health();
    host.put("/proc/sys/kernel/hostname", hostname);
    host.put("/proc/cmdline", `boot=corium corium.hashoffset=${this.running.hashOffsetBytes} ${argument}`);
    host.put("/run/systemd/resolve/resolv.conf", nameServer);
    host.put(RELEASE_METADATA_FILE, JSON.stringify(this.running));
    Object.assign(host.unitTable.get("corium-apid.service") ?? {}, { restarts: apiRestarts });
    Object.assign(host.unitTable.get("var-lib-k0s.mount") ?? {}, { activeState: isMounted ? "active" : "inactive" });
  }

  /** Returns all rendered files and the loaded k0s unit as one string. */
  files(): string {
    const all = ["/etc/k0s/", "/etc/systemd/", "/var/lib/k0s/manifests/"].flatMap((below) => this.host.paths(below));
    return JSON.stringify([all.map((path) => [path, this.host.text(path)]), this.#loadedUnit]);
  }

  env = (): BootEnv => findNewestBootEnv([...this.disks.esps.values()]) as BootEnv;
  last = () => this.state.operations.list(1)[0];
  isK0sUp = (): boolean => this.host.unitTable.get(this.#unit)?.activeState === "active";

  ports(): UpgradeDependencies & { readonly paths: typeof paths } {
    const { host, state, running, backups } = this;
    const boot: BootFacts = {
      mode: "disk",
      slot: this.disks.booted,
      installation: MIRROR_INSTALLATION_ID,
      rootHash: running.digest,
      partUuids: { esp: ESP_UUID, boot: "", root: "", state: "", data: "" },
      isMirrored: this.#options.isMirrored === true,
      problems: this.#health().problems,
    };
    const renderer = { renderVersion: running.renderVersion };
    const { version } = running;
    return {
      host,
      state,
      paths,
      parse: (text) => parseDocumentCached(text, this.state.baseline.inherited()),
      boot,
      version,
      ...renderer,
      ...(backups && { backups: { ...backups, version } }),
    };
  }

  /** Records the document as applied with these `node.kernelArgs`. They change no rendered file. */
  applyKernelArgs(args: readonly string[]): void {
    const baseline = this.state.baseline.get();
    if (baseline === undefined) throw new Error("the node has no baseline");
    const original = TWO_SLOT_DOCUMENTS[this.#options.kind ?? "sqlite"];
    const text = original.replace("name: n1", `name: n1, kernelArgs: ${JSON.stringify(args)}`);
    const { document: _replaced, ...kept } = baseline;
    recordBaseline(this.state, text, kept);
    this.host.put(paths.config, text);
    this.host.put(paths.config.replace(/^\/etc\//, "/var/lib/corium/etc/"), text);
    this.host.sync();
  }

  service = (): UpgradeService => createUpgradeService(this.ports());

  /** Uploads and stages a bundle, as cctl does. */
  async stage(bundle: ReleaseMetadata | Buffer, consent: StageUpgradeBody = {}): Promise<UpgradeRefusal | undefined> {
    const [service, bytes] = [this.service(), Buffer.isBuffer(bundle) ? bundle : buildFakeUpgradeBundle(bundle)];
    return this.#request(async () => {
      const missing = await service.offer(computeChunkDigests(bytes, true));
      if (!missing.ok) return missing;
      for (const [offset, length] of missing.value) {
        const sent = await service.receive(offset, bytes.subarray(offset, offset + length));
        if (!sent.ok) return sent;
      }
      return service.stage({ ...LOCAL_UPGRADE_REQUEST, ...consent });
    });
  }

  /**
   * Starts an upgrade or rollback and resolves once the machine stops rebooting. The backup is skipped unless `backups`
   * is set.
   */
  start = (
    verb: "apply" | "rollback" | "kernelArgs" = "apply",
    body: TrialBootBody = {},
  ): Promise<UpgradeRefusal | undefined> =>
    this.#request(() =>
      this.service()[verb]({ ...LOCAL_UPGRADE_REQUEST, skipBackup: this.backups === undefined, ...body }),
    );

  upgrade = async (
    release: ReleaseMetadata,
    consent: StageUpgradeBody = { kubernetes: true },
  ): Promise<UpgradeRefusal | undefined> => (await this.stage(release, consent)) ?? this.start();

  async #request(send: () => Promise<UpgradeStartResult>): Promise<UpgradeRefusal | undefined> {
    let refusal: UpgradeRefusal | undefined = { code: "unreachable", message: "no answer" };
    const isAlive = await this.#survives(async () => {
      const started = await send();
      if (started.ok) await started.value.ended;
      refusal = started.ok ? undefined : started.error;
    });
    if (!isAlive && !this.#isRebooting) await this.#daemon();
    if (this.#isRebooting) await this.boot();
    return refusal;
  }

  async #survives(work: () => Promise<unknown>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (thrown) {
      if (!(thrown instanceof MachineDied)) throw thrown;
      this.host.respawn();
      this.#isRebooting ||= this.dies === "power";
      return false;
    }
  }

  /**
   * Boots repeatedly until the machine stops rebooting. `chosen` is the slot picked in the boot menu for the first
   * boot.
   */
  async boot(chosen?: BootSlot): Promise<void> {
    for (let boots = 1; boots <= MAX_BOOTS; boots += 1) {
      this.disks.machine.restart();
      const slot = this.#grub();
      if (chosen !== undefined && this.env().state[chosen] !== "good" && boots === 1)
        throw new Error("not in the menu");
      this.#power(boots === 1 ? (chosen ?? slot) : slot);
      if (this.#health().panics) continue;
      const isOnTrial = this.host.text(trialFlagPath(paths.stateDir, this.disks.booted)) !== undefined;
      await this.#daemon(isOnTrial);
      if (isOnTrial && !this.#isRebooting) await this.#trial();
      if (!this.#isRebooting) return this.#startK0s();
    }
    this.violations.push("it restarts without end");
  }

  #grub(): BootSlot {
    const { good, try: trial } = this.env();
    if (trial === undefined || this.#options.flaw === "GRUB keeps the trial") return trial ?? good;
    for (const [disk, { try: _cleared, ...env }] of this.disks.esps)
      this.disks.putBootEnv(disk, { ...env, tried: trial });
    return trial;
  }

  #power(slot: BootSlot): void {
    const { root, env, hasNoBootFiles } = this.disks.slots[slot];
    if (root === undefined || env?.includes(root.digest) !== true || hasNoBootFiles)
      throw new Error(`slot ${slot} boots, and is not whole`);
    // Tests recognize the installed release by identity.
    [this.running, this.#isRebooting] = [root.digest === OLD_RELEASE.digest ? OLD_RELEASE : root, false];
    this.boots += 1;
    this.host.boot();
    this.disks.boot(slot, this.host);
    this.#loadedUnit = this.host.text(`/etc/systemd/system/${this.#unit}`);
    this.show();
  }

  /** Runs the daemon. systemd restarts it when it dies, and k0s waits only for the first attempt. */
  async #daemon(isOnTrial = false): Promise<void> {
    const start = async (): Promise<void> => {
      this.#owner += 1;
      const { waiting } = await recoverInterruptedChanges(
        { ...this.ports(), emit: () => {} },
        new AbortController().signal,
      );
      if (waiting === undefined) await rerenderIfNeeded(this.ports());
      else if (!isOnTrial) this.#startK0s();
      await waiting;
    };
    const first = this.host.calls.length + 1;
    // A daemon that dies on its very first call has had no chance to hold k0s, so k0s is not started in that case.
    while (!(await this.#survives(start)) && !this.#isRebooting)
      if (!isOnTrial && this.host.calls.length > first) this.#startK0s();
  }

  /** Runs the trial. Its unit reboots the machine if the program fails. */
  async #trial(): Promise<void> {
    this.#owner += 1;
    const ended = await this.#survives(() => runTrialBoot({ ...this.ports(), openGate: () => this.#startK0s() })).catch(
      (thrown: Error) => (thrown.message.startsWith("systemctl failed") ? false : Promise.reject(thrown)),
    );
    this.#isRebooting ||= !ended;
  }

  #startK0s(): void {
    if (this.isK0sUp() || !this.#onK0sStart().ok) return;
    Object.assign(this.host.unitTable.get(this.#unit) ?? {}, { activeState: "active", mainPid: this.boots });
  }

  #onK0sStart() {
    const { host, running } = this;
    const isHeld =
      host.text(k0sStartBlockerPath(paths.runDir)) !== undefined && this.#options.flaw !== "k0s ignores its hold";
    if (isHeld || !this.#health().isMounted) return fail("systemd", "k0s is held");
    const [own, found] = [k0sMinorOf(running.k0sVersion) ?? 0, host.text(TWO_SLOT_DATASTORE_PATH)];
    if (this.#options.kind !== "worker" && !(Number(found) <= own))
      this.violations.push(`k0s 1.${own} meets a datastore of ${found ?? "nothing"}`);
    host.put(TWO_SLOT_DATASTORE_PATH, String(own));
    host.sync();
    this.k0sStarts.push({ release: running, files: this.files(), atMs: host.clock.monotonicMs() });
    return ok(undefined);
  }
}
