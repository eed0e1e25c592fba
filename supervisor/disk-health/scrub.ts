/** Scrubs the node's own arrays, one md device at a time, and gives way to every rebuild. */
import type { ScrubResult } from "../../api/care.ts";
import { readSyncFacts, startCheck, stopCheck } from "../../raid/scrub/control.ts";
import { advance, NEW_RUN, paused, started, type SyncFacts } from "../../raid/scrub/progress.ts";
import { type Care, type CareEvent, readRecords, type ScrubRecord, writeRecords } from "./records.ts";
import { dueAt, SCRUB_PERIOD_MS } from "./schedule.ts";

export interface ScrubTarget extends Pick<ScrubRecord, "array" | "uuids"> {
  /** Made with `--assume-clean`: its disks differ wherever nothing was written yet. */
  readonly isAssumedClean?: true;
}

/** One look and what follows from it. True while a check of ours runs. */
export async function tendScrubs(care: Care, targets: readonly ScrubTarget[]): Promise<boolean> {
  const { host, state, machineId, bootId } = care;
  const all = await readSyncFacts(host);
  const nowMs = host.clock.nowMs();
  const factsOf = (uuid: string | undefined): SyncFacts | undefined => all.find((each) => each.uuid === uuid);
  const before = readRecords(state, "scrubs");
  const events: CareEvent[] = [];
  const records = targets.flatMap((target): ScrubRecord[] => {
    const { array, uuids } = target;
    const known = before.find((each) => each.uuids[0] === uuids[0]);
    const parts = uuids.flatMap((uuid) => factsOf(uuid) ?? []);
    if (known === undefined && parts.length === 0) return [];
    const record = { ...known, array, uuids, dueAt: dueAt(machineId, SCRUB_PERIOD_MS, nowMs, known?.dueAt) };
    if (record.run === undefined) return [record];
    const run = advance(record.run, factsOf(uuids[record.run.part]), bootId);
    if (run.part < uuids.length) return [{ ...record, run }];
    const last = resultOf(parts, run.mismatches, nowMs);
    events.push(...tellResult(target, parts, last, record.last));
    return [{ array, uuids, last, dueAt: dueAt(machineId, SCRUB_PERIOD_MS, nowMs) }];
  });
  writeRecords(care, "scrubs", records, events);

  const update = (at: number, record: ScrubRecord, told: readonly CareEvent[] = []): void => {
    records[at] = record;
    writeRecords(care, "scrubs", records, told);
  };
  // md lets arrays on the same disks take turns: a rebuild would wait for the end of our check.
  const isMending =
    state.replacements.open() !== undefined ||
    all.some(({ action }) => ["recover", "resync", "reshape"].includes(action));
  for (const [at, record] of records.entries()) {
    const facts = factsOf(record.uuids[record.run?.part ?? 0]);
    if (record.run?.check === undefined || facts === undefined) continue;
    if (!isMending) return true;
    // Recorded first: a check that is stopped before its first checkpoint looks like a finished one.
    update(at, { ...record, run: paused(record.run) });
    await stopCheck(host, facts.device);
  }
  if (isMending || all.some(({ action }) => action === "check" || action === "repair")) return false;

  for (const [at, { problem, ...record }] of records.entries()) {
    const run = record.run ?? NEW_RUN;
    const facts = factsOf(record.uuids[run.part]);
    const isDue = record.run !== undefined || Date.parse(record.dueAt) <= nowMs;
    if (!isDue || facts === undefined || !record.uuids.every((uuid) => factsOf(uuid)?.isWhole === true)) continue;
    const begun = await startCheck(host, facts.device, run.position);
    if (begun.ok) {
      const event = {
        kind: "array-scrubbing",
        severity: "info",
        message: `array ${record.array} is being scrubbed`,
      } as const;
      update(at, { ...record, run: started(run, facts, bootId) }, record.run === undefined ? [event] : []);
      return true;
    }
    const message = `array ${record.array} could not be scrubbed: ${begun.error.message}; it is tried again every hour`;
    const event = { kind: "array-scrub-failed", severity: "warning", message } as const;
    update(at, { ...record, problem: begun.error.message }, problem === undefined ? [event] : []);
  }
  return false;
}

const resultOf = (parts: readonly SyncFacts[], mismatchedSectors: number, nowMs: number): ScrubResult => ({
  at: new Date(nowMs).toISOString(),
  mismatchedSectors,
  correctedSectors: parts.reduce((sum, { corrected }) => sum + corrected, 0),
  unreadableSectors: parts.reduce((sum, { unreadable }) => sum + unreadable, 0),
});

function tellResult(
  { array, isAssumedClean }: ScrubTarget,
  parts: readonly SyncFacts[],
  { mismatchedSectors: mismatched, correctedSectors: corrected, unreadableSectors: unreadable }: ScrubResult,
  before: ScrubResult | undefined,
): readonly CareEvent[] {
  const counts = `${mismatched} mismatched, ${unreadable} unreadable, ${corrected} corrected sectors`;
  const events: CareEvent[] = [
    { kind: "array-scrubbed", severity: "info", message: `array ${array} is scrubbed: ${counts}` },
  ];
  const tell = (kind: string, severity: CareEvent["severity"], text: string): void =>
    void events.push({
      kind,
      severity,
      message: `array ${array}: ${text}; \`cctl status\` shows the health of its disks`,
    });
  // md(4), SCRUBBING AND MISMATCHES: copies of a mirror may differ harmlessly, parity may not.
  const hasParity = parts.some(({ level }) => /^raid[456]$/.test(level));
  const expected = before?.mismatchedSectors ?? (isAssumedClean ? mismatched : 0);
  if (hasParity && mismatched > 0)
    tell(
      "array-mismatch",
      "error",
      `parity and data differ in ${mismatched} sectors, so compare its files with a backup`,
    );
  else if (mismatched > expected)
    tell("array-mismatch", "warning", `its copies differ in ${mismatched} sectors, which may be free space or damage`);
  if (unreadable > 0) tell("array-unreadable", "error", `${unreadable} sectors of its members can't be read`);
  const newlyCorrected = corrected - (before?.correctedSectors ?? 0);
  if (newlyCorrected > 0)
    tell(
      "array-unreadable",
      "warning",
      `${newlyCorrected} sectors could not be read and were rewritten from other members`,
    );
  return events;
}
