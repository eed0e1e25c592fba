/** Says 60, 30 and 7 days before a certificate ends, and when it has, once each. */
import type { NewEvent } from "../../state/model.ts";
import { type CertificateEnd, DAY_MS, tellEnds } from "../node/certificates.ts";
import { tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

export interface CertificateWatch extends Omit<WatchPorts<"meta">, "memoryPath"> {
  readonly read: () => Promise<readonly CertificateEnd[]>;
}

/** For each certificate: its end, and the smallest of the thresholds that was told. Another end is another certificate. */
export type ToldEnds = Readonly<Record<string, readonly [notAfterMs: number, days: number]>>;

export interface CertificateDecision {
  readonly told: ToldEnds;
  readonly events: readonly NewEvent[];
}

const THRESHOLDS = [0, 7, 30, 60] as const;
/** The kubelet's are renewed in the last third of their year: at 60 days that is no news. */
const KUBELET_THRESHOLDS = [0, 7, 30] as const;
const POLL_MS = 60 * 60_000;
/** k0s renews what has ended when it starts: what a machine that was off for a year has then is not worth an event. */
const BOOT_MS = 15 * 60_000;

/** Pure. Only the nearest threshold is told: a machine that was off hears of a certificate once, not three times. */
export function decideCertificates(
  told: ToldEnds,
  ends: readonly CertificateEnd[],
  nowMs: number,
): CertificateDecision {
  const next: Record<string, readonly [number, number]> = {};
  const due = new Map<number, CertificateEnd[]>();
  for (const end of ends.filter(({ kind }) => kind !== "api")) {
    const thresholds = end.kind === "kubelet" ? KUBELET_THRESHOLDS : THRESHOLDS;
    const reached = thresholds.find((days) => end.notAfterMs - nowMs < days * DAY_MS || end.notAfterMs <= nowMs);
    const before = told[end.name];
    const isKnown = before?.[0] === end.notAfterMs;
    if (reached === undefined) continue;
    next[end.name] = [end.notAfterMs, Math.min(reached, isKnown ? before[1] : reached)];
    if (!isKnown || reached < before[1]) due.set(reached, [...(due.get(reached) ?? []), end]);
  }
  const events = [...due].flatMap(([days, of]) =>
    tellEnds(of, nowMs).map((sentence) => ({
      kind: "certificate",
      severity: days <= 7 ? ("error" as const) : ("warning" as const),
      message: `certificate ${sentence}`,
    })),
  );
  return { told: next, events };
}

export function certificateWatcher(watch: CertificateWatch): Watcher {
  const failure = "certificates could not be watched";
  return watcher(watch, { look: () => look(watch), pollMs: POLL_MS, bootMs: BOOT_MS, failure });
}

/** What was told is kept in the database, for it holds over a boot. */
async function look(watch: CertificateWatch): Promise<void> {
  const { host, state, read } = watch;
  const atMs = host.clock.nowMs();
  const before = state.meta.get("told-certificates") ?? "{}";
  const { told, events } = decideCertificates(JSON.parse(before) as ToldEnds, await read(), atMs);
  tell(watch, ...events);
  const after = JSON.stringify(told);
  if (after !== before) state.meta.set("told-certificates", after);
}
