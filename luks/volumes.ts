/** Reads the state of LUKS volumes and the TPM, creates recovery keys and unlocks volumes on request. */
import { argumentValue, parseCmdline } from "../config/cmdline.ts";
import type { AppError } from "../lib/core/app-error.ts";
import { appError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { err, ok } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import {
  closeArgv,
  cryptsetupUnit,
  dumpArgv,
  enrollArgv,
  headerPath,
  mappingName,
  mappingUuid,
  mappingsArgv,
  openArgv,
  openTpmArgv,
  passphraseFile,
  recoveryArgv,
  testKeyArgv,
  testTpmArgv,
  wipeTpmArgv,
} from "./argv.ts";
import { WRONG_KEY, toolFailed } from "./errors.ts";
import { ACKNOWLEDGED, PCR7_ARGUMENT } from "./lint.ts";
import type { Header, KnownVolume, Probed, TpmFacts, VolumeReport } from "./model.ts";
import { hasSlot, parseHeader, parseMappings } from "./parse.ts";

const toolTimeoutMs = 5 * 60_000;
/** Headers are cached because the status is polled every two seconds, while recovery keys rarely change. */
const headerCacheMs = 30_000;
const RUN_DIRECTORY = "/run/corium";
const SECURE_BOOT_VARIABLE = "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c";

export async function readTpm(host: Host): Promise<TpmFacts> {
  const version = await host.files.readText("/sys/class/tpm/tpm0/tpm_version_major");
  const efi = await host.files.stat("/sys/firmware/efi");
  // An EFI variable has four bytes of attributes, followed by its value.
  const secureBoot = await host.files.read(SECURE_BOOT_VARIABLE);
  const cmdline = await host.files.readText("/proc/cmdline");
  return {
    ...(version.ok ? { versionMajor: Number(version.value.trim()) } : {}),
    isEfi: efi.ok && efi.value !== null,
    isSecureBoot: secureBoot.ok && secureBoot.value[4] === 1,
    isAcknowledged: cmdline.ok && argumentValue(parseCmdline(cmdline.value), PCR7_ARGUMENT) === ACKNOWLEDGED,
  };
}

export async function readHeader(host: Host, path: string): Promise<Result<Header, AppError>> {
  const dumped = await host.exec({ argv: dumpArgv(path), timeoutMs: 60_000 });
  return dumped.exitCode === 0 ? parseHeader(dumped.stdout) : err(toolFailed(`${path} has no header to read`, dumped));
}

/**
 * Reads the UUID and label of the LUKS header on a device. Returns undefined if the device is missing or is not a LUKS
 * volume.
 */
export async function readHeaderMarks(
  host: Host,
  path: string,
): Promise<Result<{ readonly uuid?: string; readonly label?: string } | undefined, AppError>> {
  const stat = await host.files.stat(path);
  if (!stat.ok) return stat;
  if (stat.value === null) return ok(undefined);
  const probed = await host.exec({ argv: ["blkid", "-p", "-o", "export", path], timeoutMs: 60_000 });
  // blkid exits with 2 if it finds no signature and with 8 if it finds several.
  if (probed.exitCode === 2 || probed.exitCode === 8) return ok(undefined);
  if (probed.exitCode !== 0) return err(toolFailed(`${path} can't be read`, probed));
  const values = new Map(
    probed.stdout.split("\n").map((line) => [line.split("=")[0], line.slice(line.indexOf("=") + 1)]),
  );
  if (values.get("TYPE") !== "crypto_LUKS") return ok(undefined);
  const [uuid, label] = [values.get("UUID"), values.get("LABEL")];
  return ok({ ...(uuid === undefined ? {} : { uuid }), ...(label === undefined ? {} : { label }) });
}

async function readMappings(host: Host): Promise<ReadonlyMap<string, string>> {
  const listed = await host.exec({ argv: mappingsArgv, timeoutMs: 20_000 });
  return listed.exitCode === 0 ? parseMappings(listed.stdout) : new Map();
}

/** Returns true if the volume's mapping exists and is backed by the header with the expected UUID. */
export async function isOpen(host: Host, volume: { readonly name: string; readonly uuid: string }): Promise<boolean> {
  return (await readMappings(host)).get(mappingName(volume.name)) === mappingUuid(volume.uuid, volume.name);
}

export interface VolumeReader {
  (volumes: readonly KnownVolume[]): Promise<readonly VolumeReport[]>;
  /** Clears the header cache. Call it after creating a recovery key. */
  forget(): void;
}

export function volumeReader(host: Host): VolumeReader {
  const cache = new Map<string, { readonly atMs: number; readonly hasRecoveryKey: boolean }>();
  const hasRecoveryKey = async (uuid: string): Promise<boolean | undefined> => {
    const cached = cache.get(uuid);
    const atMs = host.clock.monotonicMs();
    if (cached !== undefined && atMs - cached.atMs < headerCacheMs) return cached.hasRecoveryKey;
    const header = await readHeader(host, headerPath(uuid));
    if (!header.ok) return undefined;
    const found = hasSlot(header.value, "recovery");
    cache.set(uuid, { atMs, hasRecoveryKey: found });
    return found;
  };
  const read = async (volumes: readonly KnownVolume[]): Promise<readonly VolumeReport[]> => {
    if (volumes.length === 0) return [];
    const mappings = await readMappings(host);
    return Promise.all(
      volumes.map(async ({ name, uuid, unlock }): Promise<VolumeReport> => {
        const device = await host.files.stat(headerPath(uuid));
        if (!device.ok || device.value === null) return { name, unlock, state: "missing" };
        const isMapped = mappings.get(mappingName(name)) === mappingUuid(uuid, name);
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
export async function probeVolume(
  host: Host,
  path: string,
  key: "tpm2" | Secret,
): Promise<Result<Probed | undefined, AppError>> {
  const headerId = await readHeaderMarks(host, path);
  if (!headerId.ok) return headerId;
  const uuid = headerId.value?.uuid;
  if (uuid === undefined) return ok(undefined);
  const mapping = `corium-probe-${uuid.slice(0, 8)}`;
  const opened = await host.exec({
    argv: key === "tpm2" ? openTpmArgv(path, mapping, ["--readonly"]) : openArgv(path, mapping, ["--readonly"]),
    ...(key === "tpm2" ? {} : { stdin: key.reveal().trim() }),
    timeoutMs: toolTimeoutMs,
  });
  if (opened.exitCode !== 0) return ok(undefined);
  const inside = await host.exec({
    argv: ["blkid", "-p", "-o", "export", `/dev/mapper/${mapping}`],
    timeoutMs: 60_000,
  });
  const closed = await host.exec({ argv: closeArgv(mapping), timeoutMs: 60_000 });
  if (closed.exitCode !== 0) return err(toolFailed(`${mapping} could not be closed again`, closed));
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
export async function mintRecoveryKey(
  host: Host,
  { name, uuid, unlock }: KnownVolume,
  isReplacing: boolean,
): Promise<Result<Secret, AppError>> {
  const path = headerPath(uuid);
  const device = await host.files.stat(path);
  if (!device.ok || device.value === null) return deviceMissingError(name);
  const header = await readHeader(host, path);
  if (!header.ok) return header;
  if (hasSlot(header.value, "recovery") && !isReplacing)
    return fail("has-recovery-key", `volume ${name} has a recovery key already`, {
      hint: "ask for a replacement if that one is lost: it stops working then",
    });
  const keyFile = unlock === "tpm2" ? undefined : passphraseFile(name);
  const result = await host.exec({ argv: recoveryArgv(path, keyFile, isReplacing), timeoutMs: toolTimeoutMs });
  if (result.exitCode !== 0) {
    const credential = unlock === "tpm2" ? "the TPM" : "its passphrase file";
    return fail("locked", `${credential} does not open volume ${name}, so that no recovery key can be made`, {
      cause: toolFailed("it was tried", { ...result, stdout: "" }),
    });
  }
  const key = new Secret(`luks[${name}].recoveryKey`, result.stdout.trim());
  const tested = await host.exec({ argv: testKeyArgv(path, "-"), stdin: key, timeoutMs: toolTimeoutMs });
  if (tested.exitCode !== 0) return err(toolFailed(`the new recovery key does not open volume ${name}`, tested));
  return ok(key);
}

const deviceMissingError = (name: string): ReturnType<typeof fail> =>
  fail("missing", `the device of volume ${name} is not here`, { hint: "connect its disks" });

export interface Unlocked {
  /** True if the volume was rebound to the TPM, which will unlock it from the next boot on. */
  readonly isBoundAnew: boolean;
  /** An error that occurred after the volume was opened. */
  readonly problem?: AppError;
}

/**
 * Opens a volume with a passphrase or recovery key. A TPM volume that the TPM no longer unlocks is also rebound to it.
 * If rebinding fails, the volume stays open and the error is reported once. `error.code` is `missing`, `already-open`,
 * `wrong-key` or the name of the program that failed.
 */
export async function unlockVolume(host: Host, volume: KnownVolume, key: Secret): Promise<Result<Unlocked, AppError>> {
  const { name, uuid, unlock } = volume;
  const path = headerPath(uuid);
  const device = await host.files.stat(path);
  if (!device.ok || device.value === null) return deviceMissingError(name);
  if (await isOpen(host, volume)) return fail("already-open", `volume ${name} is open`);
  const opened = await host.exec({ argv: openArgv(path, mappingName(name)), stdin: key, timeoutMs: toolTimeoutMs });
  if (opened.exitCode === WRONG_KEY) return fail("wrong-key", `the key does not open volume ${name}`);
  if (opened.exitCode !== 0) return err(toolFailed(`volume ${name} could not be opened`, opened));
  // The unit finds the volume open and takes it over, so that systemd closes it in the right order at shutdown.
  const unit = cryptsetupUnit(name);
  await host.systemd.resetFailed(unit);
  const started = await host.systemd.start(unit);
  const bound = unlock === "tpm2" ? await rebindToTpm(host, volume, key) : ok(false);
  const problem = started.ok ? (bound.ok ? undefined : bound.error) : started.error;
  return ok({ isBoundAnew: bound.ok && bound.value, ...(problem === undefined ? {} : { problem }) });
}

async function rebindToTpm(host: Host, { name, uuid }: KnownVolume, key: Secret): Promise<Result<boolean, AppError>> {
  const path = headerPath(uuid);
  const byTpm = await host.exec({ argv: testTpmArgv(path), timeoutMs: toolTimeoutMs });
  if (byTpm.exitCode === 0) return ok(false);
  const tpm = await readTpm(host);
  if (tpm.versionMajor !== 2)
    return fail("no-tpm2", `volume ${name} can't be bound to the TPM again: this machine shows none`);
  // systemd-cryptenroll only reads the key from a file. /run is in memory, so the key never reaches a disk.
  const file = `${RUN_DIRECTORY}/luks-${name}.key`;
  const written = await host.files.write(file, key.reveal(), { mode: 0o600 });
  if (!written.ok) return written;
  try {
    for (const argv of [wipeTpmArgv(path, file), enrollArgv(path, file)]) {
      const result = await host.exec({ argv, timeoutMs: toolTimeoutMs });
      if (result.exitCode !== 0) return err(toolFailed(`volume ${name} could not be bound to the TPM again`, result));
    }
  } finally {
    await host.files.remove(file);
  }
  const retested = await host.exec({ argv: testTpmArgv(path), timeoutMs: toolTimeoutMs });
  if (retested.exitCode === 0) return ok(true);
  return err(appError("tpm", `volume ${name} was bound to the TPM again, which does not open it all the same`));
}
