/**
 * Holds the installer and the first boot back until the document's disks are there. The wait comes before the operation
 * starts, so the node accepts a corrected document meanwhile.
 */
import { choosePauseMs } from "../../lib/wait/poll.ts";
import {
  type AwaitedDisk,
  canMatchSeveralDisks,
  findAwaitedDisks,
  listRequiredDiskRefs,
} from "../../provision/first-boot/awaited-disks.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";
import type { ValidatedBootstrapDocument } from "./load-document.ts";
import { createNewDocumentCheck, endWait } from "./new-document.ts";

/** A selector that can match several disks is not resolved until this long after boot. */
export const DISK_SETTLE_MS = 30_000;
/** After a required disk has come late, the other disks of its controller get this long to follow. */
export const LATE_DISK_SETTLE_MS = 10_000;
const POLL_MS = 1_000;
const MAX_POLL_MS = 10_000;
/** A machine may have hundreds of disks, and the status file has a size limit. */
const MAX_DETAIL_LINES = 24;

interface WaitStatus {
  readonly message: string;
  readonly details?: readonly string[];
}

const SETTLING: WaitStatus = {
  message: `waiting up to ${DISK_SETTLE_MS / 1000} s for more disks, because the document does not select its disks by serial`,
};

/** Waits without a limit. A stop ends the wait through the host's clock (see `withStoppableWaits`). */
export async function waitForDisks(
  services: BootstrapServices,
  { document, found }: ValidatedBootstrapDocument,
): Promise<"ready" | "new-document"> {
  const { host, state, reporter, boot } = services;
  const isInstaller = boot.mode === "live";
  const refs = listRequiredDiskRefs(document, isInstaller);
  if (refs.length === 0) return "ready";
  const mustSettle = refs.some(({ device }) => canMatchSeveralDisks(device));
  const hasNewDocument = createNewDocumentCheck(services, found.sha256);
  // The monotonic clock counts from boot.
  let settledAtMs = mustSettle ? DISK_SETTLE_MS : 0;
  let hasWaited = false;

  const inspect = async (startedMs: number): Promise<WaitStatus | undefined> => {
    const inventory = await (services.readDiskUse ?? services.readInventory)();
    // The planner reports this failure itself, unless its own attempt succeeds, which must not cut a wait short.
    if (!inventory.ok)
      return hasWaited || startedMs < settledAtMs
        ? { message: `waiting for the list of disks: ${inventory.error.message}` }
        : undefined;
    const awaited = findAwaitedDisks(document, inventory.value, { isInstaller, replaced: state.replacements.done() });
    if (awaited.length === 0) return startedMs < settledAtMs ? SETTLING : undefined;
    if (mustSettle) settledAtMs = Math.max(settledAtMs, host.clock.monotonicMs() + POLL_MS + LATE_DISK_SETTLE_MS);
    return describeAwaitedDisks(awaited);
  };

  for (;;) {
    const startedMs = host.clock.monotonicMs();
    const status = await inspect(startedMs);
    if (status === undefined) break;
    hasWaited = true;
    reporter.emit({ state: "waiting", ...status });
    await host.clock.sleep(choosePauseMs(host.clock.monotonicMs() - startedMs, POLL_MS, MAX_POLL_MS));
    if (await hasNewDocument()) break;
  }
  return hasWaited ? endWait(services, hasNewDocument) : "ready";
}

function describeAwaitedDisks(awaited: readonly AwaitedDisk[]): WaitStatus {
  const [first, ...others] = awaited.map(({ label }) => label);
  const lines = awaited.flatMap(({ label, details }) => [
    `no usable disk matches ${label}:`,
    ...details.map((line) => `  ${line}`),
  ]);
  const omittedCount = lines.length - MAX_DETAIL_LINES;
  return {
    message: `waiting for a disk that matches ${first}${others.length === 0 ? "" : ` and ${others.length} more`}`,
    details: [
      ...lines.slice(0, MAX_DETAIL_LINES),
      ...(omittedCount > 0 ? [`${omittedCount} more lines; 'cctl disk list' shows every disk`] : []),
      "the node continues once the disk appears; if the document is wrong, correct it and run 'cctl apply'",
    ],
  };
}
