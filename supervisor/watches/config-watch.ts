/**
 * Says when the node is no longer what was applied, and when it is again: soon after a file of it was touched, and at
 * the end of operations. Looks and tells, and never acts.
 */
import type { ConfigReason } from "../../api/wire.ts";
import { watchedSecrets } from "../../apply/pending.ts";
import type { Document } from "../../config/document.ts";
import { secretFields } from "../../config/secrets.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { WatchPaths } from "../../lib/core/ports.ts";
import { type ConfigStatus, WRITING } from "../status/config-status.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

export interface ConfigWatch extends WatchPorts<"baseline" | "operations"> {
  readonly paths: Pick<Paths, "config" | "marker">;
  readonly watchPaths: WatchPaths;
  readonly read: () => Promise<ConfigStatus>;
  /** The one that the node runs. */
  readonly document: () => Document | undefined;
  /** The copy of source 1 that the next boot has it from. Absent where `/etc` is no volatile one. */
  readonly keptConfig?: string;
  /** For what no file tells: units, arrays, mounts, links. Absent: never. */
  readonly pollMs?: number;
}

/** Whoever writes one file often writes the next one too. */
const SETTLE_MS = 1_000;
/** Seen twice: a unit that is restarted may be down for a moment. */
const SURE_MS = 2_000;
/** A machine that starts has to get its addresses, mounts and links first. */
const BOOT_MS = 60_000;
const TOLD_AT_ONCE = 5;
const DOCUMENT_BYTES = 2 * 1024 * 1024;

export function configWatcher(watch: ConfigWatch): Watcher {
  const memory = remembered<readonly string[]>(watch, []);
  /** The files whose change wakes it; absent once it is stopped. */
  let followed: { readonly key: string; readonly files: ReturnType<WatchPaths> } | undefined;

  function follow(): void {
    const inputs = inputPaths(watch);
    const key = inputs.join("\n");
    if (key === followed?.key) return;
    followed?.files.close();
    followed = { key, files: watch.watchPaths(inputs, loop.wake) };
  }

  async function look(): Promise<void> {
    await keepEdit(watch);
    await memory.load();
    const told = memory.value;
    const reasons = await sure(watch, told);
    if (reasons === undefined || followed === undefined) return;
    const keys = reasons.map(keyOf).toSorted();
    if (keys.join("\n") === told.toSorted().join("\n")) return;
    const isNew = (reason: ConfigReason): boolean => !told.includes(keyOf(reason));
    tellNews(watch, reasons.length === 0 ? "in-sync" : reasons.filter(isNew));
    memory.value = keys;
    const saved = await memory.save();
    if (!saved.ok) watch.say(saved.error.message);
  }

  const loop: Watcher = watcher(watch, {
    // What an apply has brought is followed from then on.
    look: () => look().finally(() => followed && follow()),
    pollMs: watch.pollMs,
    settleMs: SETTLE_MS,
    bootMs: BOOT_MS,
    isSlow: true,
    failure: "the configuration could not be watched",
  });
  return {
    ...loop,
    async watch(signal) {
      follow();
      await loop.watch(signal);
      followed?.files.close();
      followed = undefined;
    },
  };
}

/** What a person writes into source 1 is there after a boot too: /etc is volatile but for what this program keeps. */
async function keepEdit({ host, paths, state, keptConfig, say }: ConfigWatch): Promise<void> {
  if (keptConfig === undefined || isWriting(state)) return;
  const limit = { maxBytes: DOCUMENT_BYTES };
  const [edited, kept] = [await host.files.readText(paths.config, limit), await host.files.readText(keptConfig, limit)];
  // One that was deleted comes back with the next boot, as it was.
  if (!edited.ok || (kept.ok && kept.value === edited.value)) return;
  const written = await host.files.write(keptConfig, edited.value, { mode: 0o600 });
  if (!written.ok) say(`${paths.config} was edited and could not be kept: ${written.error.message}`);
}

/** Source 1, what was rendered, and the secrets that are in files; before there is a baseline, what brings it. */
function inputPaths({ state, paths, document }: ConfigWatch): readonly string[] {
  const known = document();
  const secrets = known === undefined ? [] : watchedSecrets(secretFields(known)).map(({ file }) => file);
  const rendered = Object.keys(state.baseline.get()?.rendered ?? {});
  return [...new Set([paths.config, paths.marker, ...rendered, ...secrets])].toSorted();
}

const keyOf = ({ code, path = "" }: ConfigReason): string => `${code} ${path}`;

const isWriting = ({ operations }: ConfigWatch["state"]): boolean =>
  WRITING.includes(operations.running()?.kind ?? "drain");

/** What was told and is still so, and what is new and there at a second look; undefined while an operation writes. */
async function sure(
  { host, state, read }: ConfigWatch,
  told: readonly string[],
): Promise<readonly ConfigReason[] | undefined> {
  if (isWriting(state)) return undefined;
  const first = (await read()).reasons;
  if (first.every((reason) => told.includes(keyOf(reason)))) return first;
  await host.clock.sleep(SURE_MS);
  const second = (await read()).reasons;
  if (isWriting(state)) return undefined;
  const before = new Set([...told, ...first.map(keyOf)]);
  return second.filter((reason) => before.has(keyOf(reason)));
}

function tellNews(watch: ConfigWatch, what: "in-sync" | readonly ConfigReason[]): void {
  if (what === "in-sync") {
    const message = "the node is what was applied again";
    tell(watch, { kind: "config-in-sync", severity: "info", message });
    return;
  }
  for (const { class: effect, message } of what.slice(0, TOLD_AT_ONCE)) {
    const kind = effect === undefined ? "config-drifted" : "config-pending";
    tell(watch, { kind, severity: "warning", message });
  }
  const more = what.length - TOLD_AT_ONCE;
  if (more <= 0) return;
  const message = `and ${more} more differences; \`cctl diff\` shows all of them`;
  tell(watch, { kind: "config-drifted", severity: "warning", message });
}
