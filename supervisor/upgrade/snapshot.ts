/**
 * What a new release may change, kept by the old one before it boots: the rendered files, the record of them, and a copy of the
 * database. The way back puts the first two back. The database is never rewound; its copy is for whoever has to mend one.
 */
import { expectedNode } from "../../apply/expected.ts";
import { missingMount, NOT_MOUNTED } from "../../apply/undo/undo.ts";
import { mountPointsOf } from "../../config/mount-points.ts";
import { formatSize } from "../../disks/describe.ts";
import type { WantedFile } from "../../lib/files/write.ts";
import { unitOf } from "../../k0s/argv.ts";
import { K0S_DATA, unitFile } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { changeParts } from "../../provision/parts/change.ts";
import type { Baseline } from "../../state/model.ts";
import { isSqliteError } from "../../state/sqlite.ts";
import type { NodePorts, UpgradePorts } from "./model.ts";
import { type Trial, writeReleases } from "./records.ts";
import type { InService, NodeSlots } from "./standing.ts";

const KEPT_SNAPSHOTS = 3;
/** Room on the state partition that is left to the database. */
const SPARED_BYTES = 64 * 1024 * 1024;

interface Kept {
  readonly baseline: Baseline;
  /** The record of the last render, in `meta`. */
  readonly rendered: string | undefined;
  /** Their content in base64; without: it was absent. */
  readonly files: readonly (Pick<RenderedFile, "path"> & Partial<RenderedFile>)[];
}

/** Written last: a folder without it is no snapshot. */
const keptFile = (folder: string): string => `${folder}/files.json`;

/** Below an empty mount point files would be taken for absent, and what is put back there is covered by the mount. */
export async function checkMounted(
  { host }: NodePorts,
  { baseline, document }: InService,
): Promise<Result<void, AppError>> {
  const paths = [...Object.keys(baseline.rendered), `${K0S_DATA}/db`];
  const missing = await missingMount(host, paths, mountPointsOf(document));
  if (!missing.ok) return missing;
  if (missing.value === undefined) return ok(undefined);
  return fail(NOT_MOUNTED, `${missing.value} is not mounted, and holds what a trial may change`);
}

async function readKept(ports: NodePorts, node: InService): Promise<Result<Kept, AppError>> {
  const [{ host, state }, { baseline, document }] = [ports, node];
  const mounted = await checkMounted(ports, node);
  if (!mounted.ok) return mounted;
  const expected = expectedNode({ document, node: baseline, owned: state.owned.list() }).files;
  const files: Kept["files"][number][] = [];
  for (const path of [...Object.keys(baseline.rendered), unitFile(unitOf(document))]) {
    const stat = await host.files.stat(path);
    if (!stat.ok) return stat;
    if (stat.value === null) {
      files.push({ path });
      continue;
    }
    const read = await host.files.read(path);
    if (!read.ok) return read;
    const owner = expected.get(path)?.owner;
    files.push({
      path,
      mode: stat.value.mode,
      ...(owner && { owner }),
      content: Buffer.from(read.value).toString("base64"),
    });
  }
  return ok({ baseline, rendered: state.meta.get("rendered"), files });
}

/** Returns its folder. A retry on a node that has not changed finds its snapshot there. */
export async function takeSnapshot(ports: UpgradePorts, node: NodeSlots): Promise<Result<string, AppError>> {
  const { host, paths, state } = ports;
  const kept = await readKept(ports, node);
  if (!kept.ok) return kept;
  const text = JSON.stringify(kept.value);
  const { version, digest } = node.booted.release;
  const all = `${paths.stateDir}/state/snapshots`;
  const path = `${all}/${version}-${sha256Of(digest + text).slice(0, 8)}`;
  const there = await host.files.readText(keptFile(path));
  const known = node.releases.snapshots.find((each) => each.path === path && there.ok && there.value === text);
  if (known === undefined) {
    const copied = await copyDatabase(ports, path);
    const written = copied.ok ? await host.files.write(keptFile(path), text, { mode: 0o600 }) : copied;
    if (!written.ok) return written;
  }
  const others = node.releases.snapshots.filter((each) => each.path !== path);
  const snapshots = [known ?? { path, atMs: host.clock.nowMs(), version }, ...others].slice(0, KEPT_SNAPSHOTS);
  writeReleases(state, { ...node.releases, snapshots });
  const names = await host.files.list(all);
  for (const folder of (names.ok ? names.value : []).map((name) => `${all}/${name}`)) {
    if (!snapshots.some((each) => each.path === folder)) await host.files.remove(folder, { recursive: true });
  }
  return ok(path);
}

async function copyDatabase({ host, paths, state }: UpgradePorts, folder: string): Promise<Result<void, AppError>> {
  const database = await host.files.stat(paths.database);
  if (!database.ok) return database;
  const free = await host.large.freeBytes(paths.stateDir);
  if (!free.ok) return free;
  const needed = (database.value?.sizeBytes ?? 0) + SPARED_BYTES;
  if (free.value < needed) {
    const message = `${paths.stateDir} has ${formatSize(free.value)} free, and a snapshot needs ${formatSize(needed)}`;
    return fail("no-room", message, { hint: "keep backups on another disk" });
  }
  const emptied = await host.files.remove(folder, { recursive: true });
  const made = emptied.ok ? await host.files.mkdir(folder, { mode: 0o700 }) : emptied;
  if (!made.ok) return made;
  try {
    state.snapshotTo(`${folder}/corium.db`);
    return ok(undefined);
  } catch (thrown) {
    if (!isSqliteError(thrown)) throw thrown;
    return fail("snapshot", `the database could not be copied: ${thrown.message}`);
  }
}

/** Puts back the files that differ, and then the record of them. May be run again after a cut at any point. */
export async function restoreSnapshot(
  ports: NodePorts,
  { snapshot: folder, from }: Trial,
  { baseline, document }: InService,
): Promise<Result<void, AppError>> {
  const { host, state } = ports;
  const warn = (message: string) =>
    void state.events.add({ atMs: host.clock.nowMs(), kind: "upgrade-back", severity: "warning", message });
  const text = await host.files.readText(keptFile(folder), { maxBytes: SPARED_BYTES });
  if (!text.ok && text.error.code !== "ENOENT") return text;
  if (!text.ok) {
    warn(`${folder} is gone, so the files stay as the other release rendered them`);
    state.baseline.set({ ...baseline, k0sVersion: from.release.k0sVersion });
    return ok(undefined);
  }
  const kept = JSON.parse(text.value) as Kept;
  const added = Object.keys(baseline.rendered).filter((path) => !(path in kept.baseline.rendered));
  const all: Kept["files"] = [...kept.files, ...added.map((path) => ({ path }))];
  const differing: WantedFile[] = [];
  for (const { content, mode = 0o600, ...file } of all) {
    const found = await host.files.read(file.path);
    if (!found.ok && found.error.code !== "ENOENT") return found;
    const isSame = (found.ok ? Buffer.from(found.value).toString("base64") : undefined) === content;
    // A try that was cut may have written these, and told nobody.
    const wasRendered =
      file.path === unitFile(unitOf(document)) || baseline.rendered[file.path] !== kept.baseline.rendered[file.path];
    if (isSame && !wasRendered) continue;
    differing.push(content === undefined ? file : { ...file, mode, content: Buffer.from(content, "base64") });
  }
  const changed = await changeParts({ host, reason: "recovery", warn }, differing);
  if (!changed.ok) return changed;
  state.transaction(() => {
    state.baseline.set(kept.baseline);
    if (kept.rendered === undefined) state.meta.remove("rendered");
    else state.meta.set("rendered", kept.rendered);
  });
  return ok(undefined);
}
