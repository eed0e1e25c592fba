/** Gives a TPM-bound data volume a recovery key that the client has generated and stored. */
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { type Result, err, ok } from "../lib/core/result.ts";
import type { Secret } from "../lib/core/secret.ts";
import { TPM_AUTHORIZATION_OPTIONS, luksAddRecoveryKeyArgv, luksDevicePathByUuid, luksTestKeyArgv } from "./argv.ts";
import { CRYPTSETUP_WRONG_KEY_EXIT_CODE, luksCommandError } from "./errors.ts";
import type { RecordedLuksVolume } from "./model.ts";
import { findFreeKeySlot, hasLuksKeySlot } from "./parse.ts";
import { LUKS_TOOL_TIMEOUT_MS, writeRecoveryKeyToken } from "./system/header.ts";
import { withKeyFile } from "./system/volumes.ts";
import { deviceMissingError, readLuksHeader } from "./volumes.ts";

/**
 * Adds a key slot, tests it, and marks it with the token of `systemd-cryptenroll --recovery-key`, which every release
 * reads. It never removes a slot, and the same key may be sent again. `error.code` is `missing`, `locked`,
 * `has-recovery-key`, `key-slots` or the name of the program that failed.
 */
export async function addLuksRecoveryKey(
  host: Host,
  { name, uuid }: RecordedLuksVolume,
  key: Secret,
): Promise<Result<void, AppError>> {
  const path = luksDevicePathByUuid(uuid);
  const device = await host.files.stat(path);
  if (!device.ok || device.value === null) return deviceMissingError(name);
  const header = await readLuksHeader(host, path);
  if (!header.ok) return header;
  const testKey = () => host.exec({ argv: luksTestKeyArgv(path, "-"), stdin: key, timeoutMs: LUKS_TOOL_TIMEOUT_MS });
  if (hasLuksKeySlot(header.value, "recovery")) {
    const tested = await testKey();
    if (tested.exitCode === CRYPTSETUP_WRONG_KEY_EXIT_CODE)
      return fail("has-recovery-key", `volume ${name} already has another recovery key`);
    return tested.exitCode === 0 ? ok(undefined) : err(luksCommandError(`failed to test a key of ${name}`, tested));
  }
  const slot = findFreeKeySlot(header.value.slots.map(({ number }) => number));
  if (slot === undefined) return fail("key-slots", `all key slots of volume ${name} are in use`);
  const added = await withKeyFile(host, key, async (file) => {
    const argv = luksAddRecoveryKeyArgv(path, { slot, file, authorization: TPM_AUTHORIZATION_OPTIONS });
    const result = await host.exec({ argv, stdin: "", timeoutMs: LUKS_TOOL_TIMEOUT_MS });
    if (result.exitCode === 0) return ok(undefined);
    return fail("locked", `cannot add a recovery key because the TPM does not unlock volume ${name}`, {
      cause: luksCommandError("key enrollment failed", result),
    });
  });
  if (!added.ok) return added;
  const tested = await testKey();
  if (tested.exitCode !== 0)
    return err(luksCommandError(`the new recovery key does not unlock volume ${name}`, tested));
  return writeRecoveryKeyToken(host, path, { slot, isExposed: false });
}
