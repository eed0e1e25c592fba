/**
 * Finds out whether the TPM can hold a key, by binding a small volume in memory to it. A TPM 2 can refuse, for example if
 * another system has set its owner password, and that must be known before a disk is erased.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, err } from "../../lib/core/result.ts";
import {
  INITRAMFS_ONLY_PCRS,
  RANDOM_KEY_DERIVATION_OPTIONS,
  luksEnrollTpmArgv,
  luksTestTpmUnlockArgv,
} from "../argv.ts";
import { UNUSABLE_TPM_HINT } from "../lint.ts";
import type { TpmFacts } from "../model.ts";
import { readTpmFacts } from "../volumes.ts";
import { chooseInstallerPcrs } from "./pcrs.ts";
import { generateRecoveryKey } from "./recovery-key.ts";
import { runLuksCommands, withKeyFile } from "./volumes.ts";

const VOLUME_BYTES = 2 * 1024 ** 2;
/** The default header takes 16 MiB. This one has room for the two key slots that the test needs. */
const FORMAT_OPTIONS = ["--type", "luks2", "--luks2-keyslots-size", "512k", ...RANDOM_KEY_DERIVATION_OPTIONS];

/** A refusal has the code `tpm-unusable`. The test leaves only a storage key behind, in a TPM that had none. */
export async function probeTpm(host: Host, pcrs: string): Promise<Result<void, AppError>> {
  const path = `/run/corium/tpm-test-${host.random.uuid()}.img`;
  const bind = (keyFile: string) =>
    runLuksCommands(host, "failed to bind a test key to the TPM", [
      ["cryptsetup", "-q", "luksFormat", ...FORMAT_OPTIONS, "--key-file", keyFile, path],
      luksEnrollTpmArgv(path, keyFile, pcrs),
      ...(pcrs === INITRAMFS_ONLY_PCRS ? [] : [luksTestTpmUnlockArgv(path)]),
    ]);
  const created = await host.files.write(path, new Uint8Array(VOLUME_BYTES), { mode: 0o600 });
  if (!created.ok) return created;
  const bound = await withKeyFile(host, generateRecoveryKey(host.random), bind);
  await host.files.remove(path);
  return bound.ok ? bound : err({ ...bound.error, code: "tpm-unusable", hint: UNUSABLE_TPM_HINT });
}

/** Reads the facts for a plan that binds a volume to these PCRs. */
export async function readAndProbeTpm(host: Host, pcrs: string): Promise<TpmFacts> {
  const facts = await readTpmFacts(host);
  const probed = facts.versionMajor === 2 ? await probeTpm(host, pcrs) : undefined;
  return probed?.ok === false ? { ...facts, probeError: probed.error } : facts;
}

export const probeTpmForInstaller = async (host: Host): Promise<TpmFacts> =>
  readAndProbeTpm(host, await chooseInstallerPcrs(host));
