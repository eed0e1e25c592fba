/** Creates, opens and closes the system volumes, and manages their keys. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import {
  RANDOM_KEY_DERIVATION_OPTIONS,
  TPM_AUTHORIZATION_OPTIONS,
  luksAddRecoveryKeyArgv,
  luksCloseArgv,
  luksEnrollTpmArgv,
  luksOpenWithKeyArgv,
  luksOpenWithTpmArgv,
  luksSetLabelArgv,
  luksTestKeyArgv,
  luksTestTpmUnlockArgv,
  luksWipePasswordSlotsArgv,
  luksWipeTpmSlotsArgv,
  syncDeviceArgv,
} from "../argv.ts";
import { CRYPTSETUP_WRONG_KEY_EXIT_CODE, luksCommandError } from "../errors.ts";
import { findFreeKeySlot } from "../parse.ts";
import { LUKS_TOOL_TIMEOUT_MS, readSystemVolumeHeader, runLuksTool, writeRecoveryKeyToken } from "./header.ts";
import { isVerifiedBoot, readVolumeKey, unlocksOpenVolume } from "./mapping.ts";
import {
  type SystemVolume,
  type SystemVolumeRole,
  systemMappingName,
  systemMappingPath,
  systemVolumeLabel,
} from "./model.ts";
import { chooseSystemPcrs } from "./pcrs.ts";
import { generateRecoveryKey, digestRecoveryKey } from "./recovery-key.ts";

type LuksHost = Pick<Host, "exec" | "files" | "random">;
type Done = Promise<Result<void, AppError>>;

/** What opens a volume: the TPM, or the recovery key. */
export type SystemCredential = "tpm2" | Secret;

/**
 * The credential that allows adding a key slot. With verified boot the TPM releases nothing after the initramfs, so a
 * running node uses the key of the open volume.
 */
export type KeyChangeCredential = SystemCredential | "volume-key";

/** A recovery key to enroll, with its copy for the document's recipients if there is one. */
export interface NewRecoveryKey {
  readonly key: Secret;
  readonly encryptedKey?: string;
}

/** The default of 16 KiB is too small for the unlock record of a node with many network interfaces. */
const HEADER_METADATA_SIZE = "512k";

export async function runLuksCommands(host: LuksHost, failure: string, commands: readonly (readonly string[])[]): Done {
  for (const argv of commands) {
    const result = await runLuksTool(host, failure, { argv });
    if (!result.ok) return result;
  }
  return ok(undefined);
}

/** systemd-cryptenroll reads a key only from a file. /run is in memory, so the key never reaches a disk. */
export async function withKeyFile(host: LuksHost, key: Secret | Uint8Array, work: (file: string) => Done): Done {
  const file = `/run/corium/luks-${host.random.uuid()}.key`;
  const written = await host.files.write(file, key instanceof Uint8Array ? key : key.reveal(), { mode: 0o600 });
  if (!written.ok) return written;
  const result = await work(file);
  await host.files.remove(file);
  return result;
}

const wrongKeyFailure = (role: SystemVolumeRole): Result<never, AppError> =>
  fail("wrong-key", `the recovery key does not unlock the ${role} partition`);

async function runWithCredential(
  host: LuksHost,
  { role }: SystemVolume,
  credential: SystemCredential,
  argv: readonly string[],
): Done {
  const stdin = credential === "tpm2" ? "" : credential;
  const result = await host.exec({ argv, stdin, timeoutMs: LUKS_TOOL_TIMEOUT_MS });
  if (result.exitCode === 0) return ok(undefined);
  if (credential === "tpm2")
    return err({ ...luksCommandError(`the TPM did not unlock the ${role} partition`, result), code: "tpm" });
  return result.exitCode === CRYPTSETUP_WRONG_KEY_EXIT_CODE
    ? wrongKeyFailure(role)
    : err(luksCommandError(`failed to unlock the ${role} partition`, result));
}

/** Tests a credential without opening the volume. If it is refused, `error.code` is `tpm` or `wrong-key`. */
export async function testSystemCredential(host: LuksHost, volume: SystemVolume, credential: SystemCredential): Done {
  if (credential !== "tpm2" && (await isVerifiedBoot(host)) && (await isOpen(host, volume)))
    return (await unlocksOpenVolume(host, volume, credential)) ? ok(undefined) : wrongKeyFailure(volume.role);
  const argv = credential === "tpm2" ? luksTestTpmUnlockArgv(volume.path) : luksTestKeyArgv(volume.path, "-");
  return runWithCredential(host, volume, credential, argv);
}

async function isOpen(host: LuksHost, { role }: SystemVolume): Promise<boolean> {
  const mapping = await host.files.stat(systemMappingPath(role));
  return mapping.ok && mapping.value !== null;
}

/** Opens a volume as `systemMappingPath(role)`. If it is already open, the credential is only tested. */
export async function openSystemVolume(
  host: LuksHost,
  volume: SystemVolume,
  credential: SystemCredential,
  { isReadOnly = false }: { readonly isReadOnly?: boolean } = {},
): Done {
  if (await isOpen(host, volume)) return testSystemCredential(host, volume, credential);
  const toArgv = credential === "tpm2" ? luksOpenWithTpmArgv : luksOpenWithKeyArgv;
  const isVerified = await isVerifiedBoot(host);
  const options = [isReadOnly ? "--readonly" : "--allow-discards", ...(isVerified ? ["--disable-keyring"] : [])];
  const argv = toArgv(volume.path, systemMappingName(volume.role), options);
  const opened = await runWithCredential(host, volume, credential, argv);
  if (!opened.ok || !isVerified) return opened;
  const key = await readVolumeKey(host, volume.role);
  if (key.ok) return opened;
  await closeSystemVolume(host, volume);
  return key;
}

/** Closes a volume, and succeeds if it is not open. */
export async function closeSystemVolume(host: LuksHost, volume: SystemVolume): Done {
  if (!(await isOpen(host, volume))) return ok(undefined);
  return runLuksCommands(host, `failed to close the ${volume.role} partition`, [
    luksCloseArgv(systemMappingName(volume.role)),
  ]);
}

/**
 * Formats a device as a closed system volume that is bound to the TPM, which destroys its contents. The label is set
 * last, so a header that has it is complete.
 */
export async function createSystemVolume(
  host: LuksHost,
  volume: SystemVolume,
  recoveryKey?: NewRecoveryKey,
  pcrs?: string,
): Done {
  const { role, path } = volume;
  const failure = `failed to encrypt the ${role} partition`;
  const temporaryKey = generateRecoveryKey(host.random);
  const closed = await closeSystemVolume(host, volume);
  if (!closed.ok) return closed;
  const options = ["--type", "luks2", "--luks2-metadata-size", HEADER_METADATA_SIZE, ...RANDOM_KEY_DERIVATION_OPTIONS];
  const argv = ["cryptsetup", "-q", "luksFormat", ...options, "--key-file", "-", path];
  const formatted = await runLuksTool(host, failure, { argv, stdin: temporaryKey });
  if (!formatted.ok) return formatted;
  const bound = await bindSystemVolumeToTpm(host, volume, temporaryKey, pcrs);
  if (!bound.ok) return bound;
  const added = recoveryKey === undefined ? bound : await addRecoveryKey(host, volume, recoveryKey, temporaryKey);
  if (!added.ok) return added;
  return runLuksCommands(host, failure, [
    luksWipePasswordSlotsArgv(path),
    syncDeviceArgv(path),
    luksSetLabelArgv(path, systemVolumeLabel(role)),
    syncDeviceArgv(path),
  ]);
}

/**
 * Binds a volume to the TPM's current measurements in place of any earlier ones. The result is tested, except with
 * verified boot, where only the next boot can do that.
 */
export async function bindSystemVolumeToTpm(host: LuksHost, volume: SystemVolume, key: Secret, pcrs?: string): Done {
  const { role, path } = volume;
  const isVerified = await isVerifiedBoot(host);
  const bound = await withKeyFile(host, key, async (file) =>
    runLuksCommands(host, `failed to bind the ${role} partition to the TPM`, [
      luksWipeTpmSlotsArgv(path, file),
      luksEnrollTpmArgv(path, file, pcrs ?? (await chooseSystemPcrs(host))),
    ]),
  );
  return bound.ok && !isVerified ? testSystemCredential(host, volume, "tpm2") : bound;
}

/** Runs a cryptsetup command that changes the keys. `toArgv` gets the options that authorize it. */
async function runAuthorized(
  host: LuksHost,
  volume: SystemVolume,
  credential: KeyChangeCredential,
  toArgv: (authorization: readonly string[]) => readonly string[],
): Done {
  if (credential !== "volume-key") {
    const options = credential === "tpm2" ? TPM_AUTHORIZATION_OPTIONS : ["--key-file", "-"];
    return runWithCredential(host, volume, credential, toArgv(options));
  }
  const key = await readVolumeKey(host, volume.role);
  if (!key.ok) return key;
  return withKeyFile(host, Buffer.from(key.value.reveal(), "hex"), (file) =>
    runLuksCommands(host, `failed to add a key to the ${volume.role} partition`, [toArgv(["--volume-key-file", file])]),
  );
}

/** Adds a key slot and makes it the recovery slot. An earlier recovery key keeps working, as a password slot. */
async function addRecoveryKey(
  host: LuksHost,
  volume: SystemVolume,
  { key, ...copy }: NewRecoveryKey,
  credential: KeyChangeCredential,
): Done {
  const { path } = volume;
  const header = await readSystemVolumeHeader(host, path);
  if (!header.ok) return header;
  const slot = findFreeKeySlot(header.value.usedSlots);
  if (slot === undefined) return fail("key-slots", `all key slots of the ${volume.role} partition are in use`);
  const added = await withKeyFile(host, key, (file) =>
    runAuthorized(host, volume, credential, (authorization) =>
      luksAddRecoveryKeyArgv(path, { slot, file, authorization }),
    ),
  );
  const tested = added.ok ? await testSystemCredential(host, volume, key) : added;
  return tested.ok
    ? writeRecoveryKeyToken(host, path, { slot, isExposed: false, digest: digestRecoveryKey(key), ...copy })
    : tested;
}

/**
 * Replaces the recovery key of all volumes. The old key is removed only once every volume accepts the new one, so after
 * a power loss at least one of the two opens them all.
 */
export async function replaceSystemRecoveryKey(
  host: LuksHost,
  volumes: readonly SystemVolume[],
  recoveryKey: NewRecoveryKey,
  credential: KeyChangeCredential,
): Done {
  for (const volume of volumes) {
    const added = await addRecoveryKey(host, volume, recoveryKey, credential);
    if (!added.ok) return added;
  }
  const commands = volumes.map(({ path }) => luksWipePasswordSlotsArgv(path));
  return runLuksCommands(host, "failed to remove the old recovery key", commands);
}
