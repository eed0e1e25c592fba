/**
 * Implements `corium bootstate`, which reads and writes the boot environment on the booted disk's ESP, or on both ESPs
 * of a mirrored system.
 */
import { fail } from "../lib/core/app-error.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { BootFacts } from "../lib/core/paths.ts";
import { ok } from "../lib/core/result.ts";
import type { Result } from "../lib/core/result.ts";
import { createInitialBootEnv, findNewestBootEnv } from "./bootenv.ts";
import type { BootEnv, BootSlot } from "./bootenv.ts";
import { evaluateBootStateRequest } from "./bootstate.ts";
import type { BootStateRequest } from "./bootstate.ts";
import { withEspLock } from "./esp-lock.ts";
import { readEspBootEnv, writeEspBootEnv } from "./esp.ts";
import type { BootloaderHost } from "./esp.ts";
import { readSystemMirror } from "./mirror/read.ts";
import { listInSyncEspPaths } from "./mirror/parse.ts";

/** Executes one `corium bootstate` request and returns the text for standard output. */
export async function runBootStateRequest(
  host: BootloaderHost,
  facts: BootFacts,
  request: BootStateRequest,
): Promise<Result<string, AppError>> {
  const { slot } = facts;
  const booted = facts.partUuids?.esp;
  if (facts.mode !== "disk" || slot === undefined || booted === undefined) {
    return fail("not-installed", "there is no GRUB environment block because this system is running from boot media", {
      hint: "boot from the installed disk",
    });
  }
  const bootedEspPath = `/dev/disk/by-partuuid/${booted}`;
  return withEspLock(host, () => executeRequest(host, facts, { request, slot, booted: bootedEspPath }));
}

/**
 * Writes the initial boot environment if the disk booted before its installation had finished. GRUB boots slot A if the
 * environment is missing or was truncated by a power loss, but without one the node could never switch slots.
 */
export async function ensureBootEnvExists(host: BootloaderHost, facts: BootFacts): Promise<Result<void, AppError>> {
  const esp = facts.partUuids?.esp;
  if (facts.mode !== "disk" || esp === undefined || facts.installation === undefined) return ok(undefined);
  const device = `/dev/disk/by-partuuid/${esp}`;
  const initial = createInitialBootEnv(facts.installation);
  return withEspLock(host, async () =>
    (await readEspBootEnv(host, device)).ok ? ok(undefined) : writeEspBootEnv(host, device, initial),
  );
}

interface RequestContext {
  readonly request: BootStateRequest;
  readonly slot: BootSlot;
  /** The device path of the ESP that the system booted from. */
  readonly booted: string;
}

async function executeRequest(
  host: BootloaderHost,
  facts: BootFacts,
  { request, slot, booted }: RequestContext,
): Promise<Result<string, AppError>> {
  const { installation } = facts;
  const devices = await listWritableEsps(host, facts, booted);
  if (!devices.ok) return devices;
  const read: Result<BootEnv, AppError>[] = [];
  for (const device of devices.value) read.push(await readEspBootEnv(host, device));
  const found = findNewestBootEnv(read.flatMap((each) => (each.ok ? [each.value] : [])));
  // One of the two disks may have no readable environment. The task that keeps the mirror's bootloaders in sync
  // rewrites it.
  const [first] = read;
  if (found === undefined)
    return first?.ok === false
      ? first
      : fail("boot-environment", "no GRUB environment block was found on the EFI system partition");
  if (found.id !== installation) {
    return fail(
      "boot-environment",
      `the GRUB environment block belongs to installation ${found.id}, not to this installation (${installation})`,
    );
  }
  const outcome = evaluateBootStateRequest(found, request, slot);
  if (!outcome.ok) return outcome;
  const { next } = outcome.value;
  if (next === undefined) return ok(outcome.value.answer);
  // Write the ESPs one at a time, so that a power loss leaves one of them intact. The newer generation wins.
  for (const device of devices.value) {
    const written = await writeEspBootEnv(host, device, next);
    if (!written.ok) return written;
  }
  return ok(outcome.value.answer);
}

/**
 * Returns the ESPs to write. In a mirror only fully synced disks qualify, because a stale disk must not get the newest
 * generation.
 */
async function listWritableEsps(
  host: BootloaderHost,
  { isMirrored, installation }: BootFacts,
  booted: string,
): Promise<Result<readonly string[], AppError>> {
  if (isMirrored !== true || installation === undefined) return ok([booted]);
  const mirror = await readSystemMirror(host, installation);
  if (!mirror.ok) return mirror;
  const devices = listInSyncEspPaths(mirror.value);
  if (devices.length > 0) return ok(devices);
  return fail("boot-environment", "no disk of the system mirror is fully in sync", {
    hint: "wait for the rebuild to finish; `cctl status` shows its progress",
  });
}
