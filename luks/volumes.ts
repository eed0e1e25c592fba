/** Reads the state of LUKS volumes and the TPM, creates recovery keys and unlocks volumes on request. */
import { findKernelArgumentValue, parseCmdline } from "../config/kernel/cmdline.ts";
import type { AppError } from "../lib/core/app-error.ts";
import { appError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { err, ok } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import {
  luksCloseArgv,
  cryptsetupUnitName,
  luksDumpArgv,
  luksEnrollTpmArgv,
  luksDevicePathByUuid,
  luksMappingName,
  luksMappingUuid,
  listDeviceMappingsArgv,
  luksOpenWithKeyArgv,
  luksOpenWithTpmArgv,
  luksPassphrasePath,
  luksEnrollRecoveryKeyArgv,
  luksTestKeyArgv,
  luksTestTpmUnlockArgv,
  luksWipeTpmSlotsArgv,
} from "./argv.ts";
import { CRYPTSETUP_WRONG_KEY_EXIT_CODE, luksCommandError } from "./errors.ts";
import { PCR7_ACKNOWLEDGED_VALUE, PCR7_CONSENT_KERNEL_ARGUMENT } from "./lint.ts";
import type { LuksHeader, RecordedLuksVolume, ProbedLuksVolume, TpmFacts, VolumeReport } from "./model.ts";
import { hasLuksKeySlot, parseLuksHeader, parseDeviceMappings } from "./parse.ts";

const toolTimeoutMs = 5 * 60_000;
/** Headers are cached because the status is polled every two seconds, while recovery keys rarely change. */
const headerCacheMs = 30_000;
const RUN_DIRECTORY = "/run/corium";
const SECURE_BOOT_VARIABLE = "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c";

export async function readTpmFacts(host: Host): Promise<TpmFacts> {
  const version = await host.files.readText("/sys/class/tpm/tpm0/tpm_version_major");
  const efi = await host.files.stat("/sys/firmware/efi");
  // An EFI variable has four bytes of attributes, followed by its value.
  const secureBoot = await host.files.read(SECURE_BOOT_VARIABLE);
  const cmdline = await host.files.readText("/proc/cmdline");
  return {
    ...(version.ok ? { versionMajor: Number(version.value.trim()) } : {}),
    isEfi: efi.ok && efi.value !== null,
    isSecureBoot: secureBoot.ok && secureBoot.value[4] === 1,
    isAcknowledged:
      cmdline.ok &&
      findKernelArgumentValue(parseCmdline(cmdline.value), PCR7_CONSENT_KERNEL_ARGUMENT) === PCR7_ACKNOWLEDGED_VALUE,
  };
}

export async function readLuksHeader(host: Host, path: string): Promise<Result<LuksHeader, AppError>> {
  const dumped = await host.exec({ argv: luksDumpArgv(path), timeoutMs: 60_000 });
  return dumped.exitCode === 0
    ? parseLuksHeader(dumped.stdout)
    : err(luksCommandError(`failed to read the LUKS header of ${path}`, dumped));
}

/**
 * Reads the UUID and label of the LUKS header on a device. Returns undefined if the device is missing or is not a LUKS
 * volume.
 */
export async function readLuksUuidAndLabel(
  host: Host,
  path: string,
): Promise<Result<{ readonly uuid?: string; readonly label?: string } | undefined, AppError>> {
  const stat = await host.files.stat(path);
  if (!stat.ok) return stat;
  if (stat.value === null) return ok(undefined);
  const probed = await host.exec({ argv: ["blkid", "-p", "-o", "export", path], timeoutMs: 60_000 });
  // blkid exits with 2 if it finds no signature and with 8 if it finds several.
  if (probed.exitCode === 2 || probed.exitCode === 8) return ok(undefined);
  if (probed.exitCode !== 0) return err(luksCommandError(`failed to read ${path}`, probed));
  const values = new Map(
    probed.stdout.split("\n").map((line) => [line.split("=")[0], line.slice(line.indexOf("=") + 1)]),
  );
  if (values.get("TYPE") !== "crypto_LUKS") return ok(undefined);
  const [uuid, label] = [values.get("UUID"), values.get("LABEL")];
  return ok({ ...(uuid === undefined ? {} : { uuid }), ...(label === undefined ? {} : { label }) });
}

async function readMappings(host: Host): Promise<ReadonlyMap<string, string>> {
  const listed = await host.exec({ argv: listDeviceMappingsArgv, timeoutMs: 20_000 });
  return listed.exitCode === 0 ? parseDeviceMappings(listed.stdout) : new Map();
}

/** Returns true if the volume's mapping exists and is backed by the header with the expected UUID. */
export async function isLuksVolumeOpen(
  host: Host,
  volume: { readonly name: string; readonly uuid: string },
): Promise<boolean> {
  return (await readMappings(host)).get(luksMappingName(volume.name)) === luksMappingUuid(volume.uuid, volume.name);
}

export interface LuksStatusReader {
  (volumes: readonly RecordedLuksVolume[]): Promise<readonly VolumeReport[]>;
  /** Clears the header cache. Call it after creating a recovery key. */
  forget(): void;
}

export function createLuksStatusReader(host: Host): LuksStatusReader {
  const cache = new Map<string, { readonly atMs: number; readonly hasRecoveryKey: boolean }>();
  const hasRecoveryKey = async (uuid: string): Promise<boolean | undefined> => {
    const cached = cache.get(uuid);
    const atMs = host.clock.monotonicMs();
    if (cached !== undefined && atMs - cached.atMs < headerCacheMs) return cached.hasRecoveryKey;
    const header = await readLuksHeader(host, luksDevicePathByUuid(uuid));
    if (!header.ok) return undefined;
    const found = hasLuksKeySlot(header.value, "recovery");
    cache.set(uuid, { atMs, hasRecoveryKey: found });
    return found;
  };
  const read = async (volumes: readonly RecordedLuksVolume[]): Promise<readonly VolumeReport[]> => {
    if (volumes.length === 0) return [];
    const mappings = await readMappings(host);
    return Promise.all(
      volumes.map(async ({ name, uuid, unlock }): Promise<VolumeReport> => {
        const device = await host.files.stat(luksDevicePathByUuid(uuid));
        if (!device.ok || device.value === null) return { name, unlock, state: "missing" };
        const isMapped = mappings.get(luksMappingName(name)) === luksMappingUuid(uuid, name);
        const recovery = await hasRecoveryKey(uuid);
        return {
          name,
          unlock,
          state: isMapped ? "open" : "locked",
          ...(recovery === undefined ? {} : { hasRecoveryKey: recovery }),
        };
      }),
    );
  };
  return Object.assign(read, { forget: () => cache.clear() });
}

/**
 * Tries to open a LUKS volume that the node has no record of, and reports the filesystem inside. Returns undefined if
 * the key does not open it. The mapping is read-only and is closed afterwards, so nothing is written to the disk.
 */
export async function probeLuksVolume(
  host: Host,
  path: string,
  key: "tpm2" | Secret,
): Promise<Result<ProbedLuksVolume | undefined, AppError>> {
  const headerId = await readLuksUuidAndLabel(host, path);
  if (!headerId.ok) return headerId;
  const uuid = headerId.value?.uuid;
  if (uuid === undefined) return ok(undefined);
  const mapping = `corium-probe-${uuid.slice(0, 8)}`;
  const opened = await host.exec({
    argv:
      key === "tpm2"
        ? luksOpenWithTpmArgv(path, mapping, ["--readonly"])
        : luksOpenWithKeyArgv(path, mapping, ["--readonly"]),
    ...(key === "tpm2" ? {} : { stdin: key.reveal().trim() }),
    timeoutMs: toolTimeoutMs,
  });
  // cryptsetup exits with 2 for a wrong key, and with 1 if no keyslot or token fits. Any other failure, such as a lack of
  // memory, does not show that the volume is someone else's.
  if (opened.exitCode === 1 || opened.exitCode === 2) return ok(undefined);
  if (opened.exitCode !== 0) return err(luksCommandError(`failed to test the key of the volume on ${path}`, opened));
  // blkid reports a device that it cannot read as blank, and a blank volume gets a new filesystem.
  const read = await host.exec({
    argv: ["dd", `if=/dev/mapper/${mapping}`, "of=/dev/null", "bs=1M", "count=1"],
    timeoutMs: 60_000,
  });
  const inside = await host.exec({
    argv: ["blkid", "-p", "-o", "export", `/dev/mapper/${mapping}`],
    timeoutMs: 60_000,
  });
  const closed = await host.exec({ argv: luksCloseArgv(mapping), timeoutMs: 60_000 });
  if (closed.exitCode !== 0) return err(luksCommandError(`failed to close the temporary mapping ${mapping}`, closed));
  if (read.exitCode !== 0) return err(luksCommandError(`failed to read the volume on ${path}`, read));
  if (inside.exitCode !== 0 && inside.exitCode !== 2)
    return err(luksCommandError(`failed to inspect the volume on ${path}`, inside));
  const found = (name: string): string | undefined => new RegExp(`^${name}=(.+)$`, "m").exec(inside.stdout)?.[1];
  const [type, filesystemUuid, label] = [found("TYPE"), found("UUID"), found("LABEL")];
  if (type === undefined) return ok({ uuid });
  return ok({
    uuid,
    filesystem: {
      type,
      ...(filesystemUuid === undefined ? {} : { uuid: filesystemUuid }),
      ...(label === undefined ? {} : { label }),
    },
  });
}

/**
 * Creates a recovery key for the operator to keep. The key is tested, returned once and never stored on the node. With
 * `isReplacing`, older recovery keys stop working. `error.code` is `missing`, `locked`, `has-recovery-key` or the name
 * of the program that failed.
 */
export async function createLuksRecoveryKey(
  host: Host,
  { name, uuid, unlock }: RecordedLuksVolume,
  isReplacing: boolean,
): Promise<Result<Secret, AppError>> {
  const path = luksDevicePathByUuid(uuid);
  const device = await host.files.stat(path);
  if (!device.ok || device.value === null) return deviceMissingError(name);
  const header = await readLuksHeader(host, path);
  if (!header.ok) return header;
  if (hasLuksKeySlot(header.value, "recovery") && !isReplacing)
    return fail("has-recovery-key", `volume ${name} already has a recovery key`, {
      hint: "if that key is lost, request a replacement; the old key then stops working",
    });
  const keyFile = unlock === "tpm2" ? undefined : luksPassphrasePath(name);
  const result = await host.exec({
    argv: luksEnrollRecoveryKeyArgv(path, keyFile, isReplacing),
    timeoutMs: toolTimeoutMs,
  });
  if (result.exitCode !== 0) {
    const credential = unlock === "tpm2" ? "the TPM" : "the stored passphrase";
    return fail("locked", `cannot create a recovery key because ${credential} does not unlock volume ${name}`, {
      cause: luksCommandError("key enrollment failed", { ...result, stdout: "" }),
    });
  }
  const key = new Secret(`luks[${name}].recoveryKey`, result.stdout.trim());
  const tested = await host.exec({ argv: luksTestKeyArgv(path, "-"), stdin: key, timeoutMs: toolTimeoutMs });
  if (tested.exitCode !== 0)
    return err(luksCommandError(`the new recovery key does not unlock volume ${name}`, tested));
  return ok(key);
}

export const deviceMissingError = (name: string): ReturnType<typeof fail> =>
  fail("missing", `the device of encrypted volume ${name} was not found`, { hint: "connect the volume's disks" });

export interface LuksUnlockResult {
  /** True if the volume was rebound to the TPM, which will unlock it from the next boot on. */
  readonly isReboundToTpm: boolean;
  /** An error that occurred after the volume was opened. */
  readonly problem?: AppError;
}

/**
 * Opens a volume with a passphrase or recovery key. A TPM volume that the TPM no longer unlocks is also rebound to it.
 * If rebinding fails, the volume stays open and the error is reported once. `error.code` is `missing`, `already-open`,
 * `wrong-key` or the name of the program that failed.
 */
export async function unlockLuksVolumeAndRebindTpm(
  host: Host,
  volume: RecordedLuksVolume,
  key: Secret,
): Promise<Result<LuksUnlockResult, AppError>> {
  const { name, uuid, unlock } = volume;
  const path = luksDevicePathByUuid(uuid);
  const device = await host.files.stat(path);
  if (!device.ok || device.value === null) return deviceMissingError(name);
  if (await isLuksVolumeOpen(host, volume)) return fail("already-open", `volume ${name} is already unlocked`);
  const opened = await host.exec({
    argv: luksOpenWithKeyArgv(path, luksMappingName(name)),
    stdin: key,
    timeoutMs: toolTimeoutMs,
  });
  if (opened.exitCode === CRYPTSETUP_WRONG_KEY_EXIT_CODE)
    return fail("wrong-key", `the passphrase or recovery key does not unlock volume ${name}`);
  if (opened.exitCode !== 0) return err(luksCommandError(`failed to unlock volume ${name}`, opened));
  // The unit finds the volume open and takes it over, so that systemd closes it in the right order at shutdown.
  const unit = cryptsetupUnitName(name);
  await host.systemd.resetFailed(unit);
  const started = await host.systemd.start(unit);
  const bound = unlock === "tpm2" ? await rebindToTpm(host, volume, key) : ok(false);
  const problem = started.ok ? (bound.ok ? undefined : bound.error) : started.error;
  return ok({ isReboundToTpm: bound.ok && bound.value, ...(problem === undefined ? {} : { problem }) });
}

async function rebindToTpm(
  host: Host,
  { name, uuid }: RecordedLuksVolume,
  key: Secret,
): Promise<Result<boolean, AppError>> {
  const path = luksDevicePathByUuid(uuid);
  const byTpm = await host.exec({ argv: luksTestTpmUnlockArgv(path), timeoutMs: toolTimeoutMs });
  if (byTpm.exitCode === 0) return ok(false);
  const tpm = await readTpmFacts(host);
  if (tpm.versionMajor !== 2)
    return fail("no-tpm2", `cannot bind volume ${name} to the TPM again: no TPM 2 was found on this machine`);
  // systemd-cryptenroll only reads the key from a file. /run is in memory, so the key never reaches a disk.
  const file = `${RUN_DIRECTORY}/luks-${name}.key`;
  const written = await host.files.write(file, key.reveal(), { mode: 0o600 });
  if (!written.ok) return written;
  try {
    for (const argv of [luksWipeTpmSlotsArgv(path, file), luksEnrollTpmArgv(path, file)]) {
      const result = await host.exec({ argv, timeoutMs: toolTimeoutMs });
      if (result.exitCode !== 0) return err(luksCommandError(`failed to bind volume ${name} to the TPM again`, result));
    }
  } finally {
    await host.files.remove(file);
  }
  const retested = await host.exec({ argv: luksTestTpmUnlockArgv(path), timeoutMs: toolTimeoutMs });
  if (retested.exitCode === 0) return ok(true);
  return err(appError("tpm", `volume ${name} was bound to the TPM again, but the TPM still cannot unlock it`));
}
