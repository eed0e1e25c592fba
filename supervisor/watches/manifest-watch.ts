/**
 * Looks twice a minute whether k0s refuses objects of this node's manifests. It gives up after a minute and says so only in its
 * log; when what was missing has come it is made to try again.
 */
import { tidyUndone } from "../../apply/undo/remove-stacks.ts";
import { hasKindsNow, readRefusals, readStack, touchedAtMs, tryAgain } from "../../k0s/manifests/ask.ts";
import { tellRefusal } from "../../k0s/manifests/refusals.ts";
import { isDue, nextOf, noteRefusal, type RefusedStack } from "../../k0s/manifests/standing.ts";
import { findObjects } from "../../k0s/objects/ask.ts";
import { copyOf, kindsNotFound } from "../../k0s/objects/wanted.ts";
import type { Trouble } from "../node/trouble.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

export interface ManifestWatch extends WatchPorts<"operations"> {
  readonly stateDir: string;
  /** Names, of a controller in service. */
  readonly stacks: () => readonly string[];
}

interface Memory {
  /** Up to where the journal was read. */
  readonly afterMs: number;
  /** Process of k0s at the last look. */
  readonly pid?: number;
  readonly startedMs?: number;
  readonly standings: Readonly<Record<string, RefusedStack>>;
}

const POLL_MS = 30_000;
/** Until then a k0s that was started anew leads nothing. */
const LEASE_MS = 60_000;

export interface ManifestWatcher extends Watcher {
  readonly troubles: () => readonly Trouble[];
}

export function manifestWatcher(watch: ManifestWatch): ManifestWatcher {
  const { host, state, stateDir, stacks, say } = watch;
  const memory = remembered<Memory>(watch, { afterMs: 0, standings: {} });
  const leaving = new Map<string, number>();

  async function look(): Promise<void> {
    const isBusy = (): boolean => state.operations.running() !== undefined;
    await tidyUndone(host, stateDir, { seen: leaving, isBusy });
    const names = stacks();
    const unit = names.length === 0 ? undefined : await host.systemd.status("k0scontroller.service");
    if (unit?.ok !== true || unit.value.activeState !== "active") return;
    const nowMs = host.clock.nowMs();
    const { mainPid } = unit.value;
    if (memory.value.pid !== mainPid) {
      memory.value = {
        ...memory.value,
        ...(memory.value.pid === undefined ? {} : { startedMs: nowMs + LEASE_MS }),
        pid: mainPid,
      };
    }
    // A clock that went back.
    const refusals = await readRefusals(host, Math.min(memory.value.afterMs, nowMs));
    if (refusals === undefined) return;
    const standings: Record<string, RefusedStack> = {};
    for (const name of names) {
      const [known, refusal] = [memory.value.standings[name], refusals.get(name)];
      const standing = refusal === undefined ? known : noteRefusal(known, refusal);
      const next = standing === undefined ? undefined : await judge(name, standing, nowMs);
      if (next !== undefined) standings[name] = next;
    }
    const afterMs = Math.max(memory.value.afterMs, ...[...refusals.values()].map(({ atMs }) => atMs));
    memory.value = { ...memory.value, afterMs, standings };
  }

  /** Undefined: nothing is refused any more. */
  async function judge(name: string, standing: RefusedStack, nowMs: number): Promise<RefusedStack | undefined> {
    const touchedMs = Math.max(await touchedAtMs(host, name), memory.value.startedMs ?? 0);
    const next = nextOf(standing, touchedMs, nowMs);
    if (next === "wait") return standing;
    const wanted = await readStack(host, name);
    if (next === "ask") {
      const found = await findObjects(host, wanted);
      if (!found.ok) return standing;
      const isThere = wanted.every((object) => copyOf(object, found.value) !== undefined);
      // Another controller may lead by now: then it is its to tell.
      if (isThere && standing.message !== undefined) {
        const message = `k0s has applied the manifests ${name}, of which it had refused something`;
        tell(watch, { kind: "manifests", severity: "info", message });
      }
      return undefined;
    }
    const message = tellRefusal(standing.refusal, wanted);
    if (standing.message === undefined) {
      tell(watch, { kind: "manifests", severity: "error", message });
    }
    const isKindMissing = standing.refusal.reasons.flatMap(kindsNotFound).length > 0;
    const isWorthIt = isKindMissing ? await hasKindsNow(host, standing.refusal, wanted) : isDue(standing, nowMs);
    if (!isWorthIt) return { ...standing, message };
    const again = await tryAgain(host, name);
    if (!again.ok) say(`k0s could not be made to try the manifests ${name} again: ${again.error.message}`);
    return { ...standing, message, tries: standing.tries + 1, triedMs: host.clock.nowMs() };
  }

  return {
    troubles: () =>
      Object.entries(memory.value.standings).flatMap(([name, { message }]) =>
        message === undefined || !stacks().includes(name) ? [] : [{ name: `manifests ${name}`, message }],
      ),
    ...watcher(watch, { look, memory, pollMs: POLL_MS, failure: "the manifests could not be watched" }),
  };
}
