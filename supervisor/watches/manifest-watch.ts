/**
 * Checks twice a minute whether k0s has failed to apply this node's manifests. k0s gives up after a minute and only
 * logs the error, so the watch reports it and triggers a retry once the missing prerequisite exists.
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
  /** Returns the names of the manifest stacks, if this is a controller in service. */
  readonly stacks: () => readonly string[];
}

interface Memory {
  /** The journal has been read up to this time. */
  readonly afterMs: number;
  /** The PID of k0s at the last poll. */
  readonly pid?: number;
  readonly startedMs?: number;
  readonly standings: Readonly<Record<string, RefusedStack>>;
}

const POLL_MS = 30_000;
/** A restarted k0s needs this long to become leader. */
const LEASE_MS = 60_000;

export interface ManifestWatcher extends Watcher {
  readonly troubles: () => readonly Trouble[];
}

export function manifestWatcher(watch: ManifestWatch): ManifestWatcher {
  const { host, state, stateDir, stacks, say } = watch;
  const memory = remembered<Memory>(watch, { afterMs: 0, standings: {} });
  const leaving = new Map<string, number>();

  async function poll(): Promise<void> {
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
    // Taking the minimum handles a clock that was set back.
    const refusals = await readRefusals(host, Math.min(memory.value.afterMs, nowMs));
    if (refusals === undefined) return;
    const standings: Record<string, RefusedStack> = {};
    for (const name of names) {
      const [known, refusal] = [memory.value.standings[name], refusals.get(name)];
      const refused = refusal === undefined ? known : noteRefusal(known, refusal);
      const next = refused === undefined ? undefined : await checkRefusedStack(name, refused, nowMs);
      if (next !== undefined) standings[name] = next;
    }
    const afterMs = Math.max(memory.value.afterMs, ...[...refusals.values()].map(({ atMs }) => atMs));
    memory.value = { ...memory.value, afterMs, standings };
  }

  /** Reports or retries a refused stack. Returns its new state, or undefined if it is no longer refused. */
  async function checkRefusedStack(
    name: string,
    refused: RefusedStack,
    nowMs: number,
  ): Promise<RefusedStack | undefined> {
    const touchedMs = Math.max(await touchedAtMs(host, name), memory.value.startedMs ?? 0);
    const next = nextOf(refused, touchedMs, nowMs);
    if (next === "wait") return refused;
    const wanted = await readStack(host, name);
    if (next === "ask") {
      const found = await findObjects(host, wanted);
      if (!found.ok) return refused;
      const isApplied = wanted.every((object) => copyOf(object, found.value) !== undefined);
      // If objects are still missing, another controller may be the leader now and will report them.
      if (isApplied && refused.message !== undefined) {
        const message = `k0s has applied the manifests ${name}, of which it had refused something`;
        tell(watch, { kind: "manifests", severity: "info", message });
      }
      return undefined;
    }
    const message = tellRefusal(refused.refusal, wanted);
    if (refused.message === undefined) {
      tell(watch, { kind: "manifests", severity: "error", message });
    }
    const isKindMissing = refused.refusal.reasons.flatMap(kindsNotFound).length > 0;
    const shouldRetry = isKindMissing ? await hasKindsNow(host, refused.refusal, wanted) : isDue(refused, nowMs);
    if (!shouldRetry) return { ...refused, message };
    const retried = await tryAgain(host, name);
    if (!retried.ok) say(`k0s could not be made to try the manifests ${name} again: ${retried.error.message}`);
    return { ...refused, message, tries: refused.tries + 1, triedMs: host.clock.nowMs() };
  }

  return {
    troubles: () =>
      Object.entries(memory.value.standings).flatMap(([name, { message }]) =>
        message === undefined || !stacks().includes(name) ? [] : [{ name: `manifests ${name}`, message }],
      ),
    ...watcher(watch, { look: poll, memory, pollMs: POLL_MS, failure: "the manifests could not be watched" }),
  };
}
