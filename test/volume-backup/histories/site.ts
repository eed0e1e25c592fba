/** One site of a history, with what can happen to it. All sites have the same cluster name, claims, key and bucket. */
import { computeClusterId } from "../../../lib/archive/cluster-id.ts";
import { readPredecessorNames } from "../../../state/volume-restore.ts";
import { fenceController, unfenceController } from "../../../supervisor/restore/fence.ts";
import { readRepositoryIdentity, readVolumeBackupRecord } from "../../../supervisor/volume-backup/records.ts";
import { planVolumeTask } from "../../../supervisor/volume-backup/run-task.ts";
import { unwrap } from "../../support/unwrap.ts";
import { describeVersion, EMPTY, formatWayBack } from "./ledger.ts";
import { createDisk, createMachine, dataDirectory, type Disk, type Machine, type World } from "./machine.ts";
import { backupKey, breach, createOperator, type Subject } from "./operator.ts";

/** A machine that has been in service, and what its datastore says. */
interface Node {
  readonly machine: Machine;
  readonly cluster: string;
  /** The directories of the claims shop/db and shop/cache. The second is excluded from backups. */
  claims: readonly [db: string, cache: string];
  /** The directories that earlier claims named shop/db have left on this machine. */
  readonly leftovers: string[];
}

export interface Replacement {
  /** Where the new machine's volumes come from. If there is no such disk, it gets a blank one. */
  readonly disk: "blank" | "surviving" | "earlier machine's" | "spare's";
  readonly pick: number;
  /** False if only the first boot mounts that disk. */
  readonly isReadable: boolean;
  /** True if the document still excludes shop/db from backups. */
  readonly isDocumentStale: boolean;
  readonly isRenamed: boolean;
  /** True if the backup of the datastore is so old that it knows only the first machine. */
  readonly isBackupOld: boolean;
  readonly killedAtCall: number;
}

const REHEARSAL = "the rehearsal";

const toAuthority = (cluster: string): string =>
  `-----BEGIN CERTIFICATE-----\n${btoa(cluster)}\n-----END CERTIFICATE-----\n`;

export async function createSite(world: World, site: string) {
  const { lab, ledger, log, nextName } = world;
  const data = dataDirectory(world);
  const uploads = `${data}/uploads`;
  /** The machines that were replaced and still have their disks. */
  const retired: Node[] = [];
  /** The machines that made a copy, or tried to, while another one was or had been in their place. */
  const rivals = new Set<Node>();
  const repositories = new Map<string | undefined, string>();
  let spare: Disk | undefined;
  let live = await createCluster();
  const operator = createOperator(world, (name) => {
    if (repositories.get(name) !== live.cluster) breach(`the node wants the password of ${name}, of another cluster`);
  });

  function buildDocument({ hasDataDisk = true, isStale = false } = {}) {
    const volumes = {
      consistency: "live",
      keep: site === "a" ? 2 : 1,
      directories: [uploads],
      exclude: ["shop/cache"],
    };
    if (isStale) volumes.exclude.push("shop/db");
    return {
      role: "single",
      volumes: { path: `${data}/volumes` },
      ...(hasDataDisk && { disks: [{ name: "data", device: { serial: "DATA" }, mountPoint: data }] }),
      backup: { enabled: true, recipients: [backupKey.recipient], s3: lab.s3, volumes },
    };
  }

  function createClaim(claim: string): string {
    return `${data}/volumes/${nextName("pvc-")}_shop_${claim}`;
  }

  async function enterService(node: Node): Promise<Node> {
    node.machine.enterService(JSON.stringify(buildDocument()), toAuthority(node.cluster));
    node.machine.disk.isBackedUp = false;
    await node.machine.ports.host.files.mkdir(uploads, { mode: 0o755 });
    return node;
  }

  async function createCluster(): Promise<Node> {
    const [machine, cluster] = [await createMachine(world, "n1", createDisk(world)), nextName(`cluster-${site}`)];
    log(`${cluster} is created on ${machine.name}`);
    const node = await enterService({
      machine,
      cluster,
      claims: [createClaim("db"), createClaim("cache")],
      leftovers: [],
    });
    write(node);
    return node;
  }

  function write({ machine, cluster, claims }: Node, paths: readonly string[] = [...claims, uploads]): void {
    const rows = nextName("w");
    for (const path of paths) {
      const changes = [...(machine.disk.versions.get(path) ?? EMPTY).changes, rows];
      machine.write(path, { rows, changes, owner: cluster });
    }
    log(`${machine.name} writes ${rows}${paths.length === 1 ? " to shop/db" : ""}`);
  }

  async function runBackup(node: Node, ...request: Parameters<Machine["backUp"]>): Promise<string> {
    const { machine, cluster } = node;
    const outcome = await machine.backUp(...request);
    machine.disk.isBackedUp ||= outcome === "ok" && request[1] === undefined;
    repositories.set(readRepositoryIdentity(machine.ports.state)?.name, cluster);
    log(`${machine.name} ${request[1] === undefined ? "backs up" : "copies shop/db for a change"}: ${outcome}`);
    return outcome;
  }

  /** Describes what exists of the live cluster's data, for a restore onto this machine. */
  async function listSubjects(
    onto: Machine,
    { isDocumentStale = false, db = live.claims[0] } = {},
  ): Promise<readonly [Subject, ...Subject[]]> {
    const { cluster, claims, machine } = live;
    const hasRival = [...rivals].some((node) => node.cluster === cluster);
    async function describe(name: string, path: string): Promise<Subject> {
      const isPresent = name !== path && unwrap(await onto.ports.host.files.stat(path)) !== null;
      const [held, copies] = [onto.disk.versions.get(path), ledger.listCopies(path)];
      // Nothing tells a named directory that was never copied from one that the operator has filled for this cluster.
      const isAdopted =
        held?.owner !== REHEARSAL && !onto.disk.isBackedUp && copies.every(({ version }) => version.owner !== cluster);
      const disk = held && isAdopted ? { ...held, owner: cluster } : (held ?? (isPresent ? EMPTY : undefined));
      const doubts = [hasRival, onto.disk.hasUnnotedCopy, isDocumentStale && name === "shop/db"];
      const isInDoubt = copies.length > 0 && doubts.includes(true);
      return { name, path, cluster, truth: machine.disk.versions.get(path) ?? EMPTY, disk, copies, isInDoubt };
    }
    return Promise.all([describe("shop/db", db), describe("shop/cache", claims[1]), describe(uploads, uploads)]);
  }

  function buildScope(isBackupOld = false) {
    const { machine, cluster, claims } = live;
    const nodes = isBackupOld
      ? ["n1"]
      : [...new Set([machine.hostname, ...readPredecessorNames(machine.ports.state.meta)])];
    const clusterId = computeClusterId(toAuthority(cluster));
    return { cluster: "corium", clusterId, nodes, otherNodes: [], isSingle: true, volumes: claims };
  }

  /** Removes a machine from those that can be switched on again. */
  const takeRetired = (pick: number, among = retired): Node | undefined =>
    among.length === 0 ? undefined : retired.splice(retired.indexOf(among[pick % among.length] as Node), 1)[0];

  function takeDisk({ disk, pick }: Replacement): Disk | undefined {
    if (disk === "surviving") return live.machine.disk;
    if (disk === "earlier machine's") return takeRetired(pick)?.machine.disk;
    const taken = disk === "spare's" ? spare : undefined;
    if (taken !== undefined) spare = undefined;
    return taken;
  }

  /** Puts a copy in place of the data of shop/db. */
  async function goBack(snapshot: string): Promise<void> {
    const { machine, cluster, claims } = live;
    const version = await operator.restoreCopy(machine, claims[0], snapshot);
    const changes = [...(machine.disk.versions.get(claims[0]) ?? EMPTY).changes, nextName(formatWayBack(version.rows))];
    machine.disk.versions.set(claims[0], { ...version, changes, owner: cluster });
    log(`${machine.name} restores shop/db from the copy of ${describeVersion(version)}`);
  }

  /** Copies shop/db as cctl does for the change of an add-on, and returns the snapshot. */
  async function copyForChange(held: readonly string[]): Promise<string> {
    const { machine, claims } = live;
    const outcome = await runBackup(live, Infinity, { paths: [claims[0]], held });
    const { state } = machine.ports;
    const { lastCopy } = readVolumeBackupRecord(state, unwrap(planVolumeTask(state)).location);
    return lastCopy?.volumes[0]?.good?.snapshot ?? breach(`the copy failed: ${outcome}`);
  }

  async function backUp(killedAtCall: number): Promise<void> {
    const outcome = await runBackup(live, killedAtCall);
    if (outcome !== "ok" && outcome !== "killed") breach(`the backup failed: ${outcome}`);
    const subjects = await listSubjects(live.machine);
    for (const { name, truth, copies } of outcome === "ok" ? subjects : []) {
      if (name !== "shop/cache" && truth !== EMPTY && copies.every(({ version }) => version !== truth))
        breach(`the backup left no copy of ${name}`);
    }
    for (const db of [live.claims[0], ...live.leftovers]) {
      const [subject] = await listSubjects(live.machine, { db });
      await operator.planDefaultCopy(live.machine, subject);
    }
  }

  return {
    write: async () => write(live),
    backUp,
    async replaceMachine(how: Replacement): Promise<void> {
      const reused = takeDisk(how);
      const hostname = how.isRenamed ? nextName("node") : live.machine.hostname;
      const machine = await createMachine(world, hostname, reused ?? createDisk(world));
      const notes = [
        `the ${reused ? how.disk : "blank"} disk`,
        ...(how.isReadable ? [] : ["which the plan cannot read"]),
        ...(how.isBackupOld ? ["a backup that knows only n1"] : []),
        ...(how.isDocumentStale ? ["a document that excludes shop/db"] : []),
      ];
      log(`${machine.name} (${hostname}) replaces ${live.machine.name}, with ${notes.join(", ")}`);
      const subjects = await listSubjects(machine, how);
      const document = JSON.stringify(buildDocument({ hasDataDisk: !how.isReadable, isStale: how.isDocumentStale }));
      machine.setMounted(how.isReadable);
      await operator.restoreMachine(machine, { ...how, document, scope: buildScope(how.isBackupOld) }, subjects);
      if (reused !== live.machine.disk) retired.push(live);
      live = await enterService({ ...live, machine, leftovers: [] });
    },
    /** An old machine's timer makes up the missed backup. Unless it is fenced, its pods run too. */
    async switchOnOldMachine(pick: number, isFenced: boolean, killedAtCall: number): Promise<void> {
      const node = retired[pick % retired.length];
      if (node === undefined) return;
      log(`${node.machine.name} is switched on again${isFenced ? ", and fenced" : ""}`);
      if (isFenced) await fenceController(node.machine.ports, { by: live.machine.hostname, restoredAtMs: 1 });
      else write(node);

      await runBackup(node, killedAtCall);
    },
    /** The operator powers the live machine off, and goes on with an earlier one. */
    async unfence(pick: number): Promise<void> {
      const node = takeRetired(
        pick,
        retired.filter(({ cluster }) => cluster === live.cluster),
      );
      if (node === undefined) return;
      log(`${live.machine.name} is powered off, and ${node.machine.name} is unfenced`);
      await fenceController(node.machine.ports, { by: live.machine.hostname, restoredAtMs: 1 });
      unwrap(await unfenceController(node.machine.ports, "operator alice"));
      retired.push(live);
      rivals.add(node);
      live = node;
      // `cctl unfence` starts a backup.
      await backUp(Infinity);
    },
    /** The resets of older releases left a rehearsal's volumes on the spare. */
    async rehearse(isResetByOlderRelease: boolean, pick: number | undefined, killedAtCall: number): Promise<void> {
      const old = spare === undefined && pick !== undefined ? takeRetired(pick)?.machine : undefined;
      if (old !== undefined) log(`${old.name} is reset, and becomes the spare`);
      spare ??= old?.disk;
      const machine = await createMachine(world, "rehearsal", spare ?? createDisk(world));
      log(`${machine.name} rehearses a restore on ${spare ? "the" : "a blank"} spare`);
      const { backup, ...own } = buildDocument({ hasDataDisk: false });
      const [of, plan] = [
        { cluster: "corium", backupAt: "" },
        { blocked: [], reachable: [], untested: [] },
      ];
      const rehearsal = {
        of,
        plan,
        documentSha256: "",
        rules: "",
        copies: unwrap(planVolumeTask(live.machine.ports.state)).document.backup!,
      };
      const request = { document: JSON.stringify({ ...own, backup }), scope: buildScope(), killedAtCall };
      await operator.restoreMachine(machine, { ...request, rehearsal }, await listSubjects(machine));
      machine.enterService(JSON.stringify(own), toAuthority(live.cluster));
      write({ ...live, machine, cluster: REHEARSAL });
      log(`${machine.name} is reset${isResetByOlderRelease ? " by an older release" : ""}`);
      const failure = isResetByOlderRelease ? undefined : await machine.reset();
      if (failure !== undefined) breach(`the reset failed: ${failure}`);
      spare = machine.disk;
      for (const path of spare.versions.keys())
        if ((await machine.readRows(path)) === undefined) spare.versions.delete(path);
    },
    async createClusterAgain(): Promise<void> {
      retired.push(live);
      live = await createCluster();
    },
    /** The directory of the deleted claim stays on the disk. */
    async createClaimAgain(): Promise<void> {
      log("the claim shop/db is deleted and created again");
      live.leftovers.push(live.claims[0]);
      live.claims = [createClaim("db"), live.claims[1]];
      write(live, [live.claims[0]]);
    },
    /** Follows ADR 0621. The site may be lost before the last copy of a way back. */
    async upgradeAddon(end: "kept" | "rolled back" | "rolled back without the last copy"): Promise<void> {
      write(live, [live.claims[0]]);
      const before = await copyForChange([]);
      write(live, [live.claims[0]]);
      if (end === "kept") return;
      const failed = await copyForChange([before]);
      await goBack(before);
      if (end === "rolled back") await copyForChange([before, failed]);
    },
    /** Runs `cctl volume restore` with one of the listed copies, or else with its default. */
    async restoreVolume(pick: number | undefined): Promise<void> {
      const [subject] = await listSubjects(live.machine);
      const ids = await operator.listCopies(live.machine, subject.path);
      if (ids.length === 0) return;
      const id = pick === undefined ? await operator.planDefaultCopy(live.machine, subject) : ids[pick % ids.length];
      if (id !== undefined) await goBack(id);
    },
  };
}

export type Site = Awaited<ReturnType<typeof createSite>>;
