/**
 * Reads the volume keys of open system volumes on a node with verified boot (docs/adr/0204-verified-boot.md). There the
 * TPM helps only in the initramfs, and nothing in a LUKS header is trusted.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { VERIFIED_BOOT_FLAG_PATH } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { pathExists } from "../../lib/wait/device.ts";
import { readSystemVolumeHeader, runLuksTool, writePairDigest } from "./header.ts";
import { SYSTEM_VOLUME_ROLES, type SystemVolumeDevices, type SystemVolumeRole, systemMappingName } from "./model.ts";
import { parseMappingKey } from "./parse.ts";

type ExecHost = Pick<Host, "exec">;

export const isVerifiedBoot = (host: Pick<Host, "files">): Promise<boolean> =>
  pathExists(host, VERIFIED_BOOT_FLAG_PATH);

/** Returns the volume key in hex. It fails unless the volume was opened with `--disable-keyring` and Corium's cipher. */
export async function readVolumeKey(host: ExecHost, role: SystemVolumeRole): Promise<Result<Secret, AppError>> {
  const table = await host.exec({ argv: ["dmsetup", "table", "--showkeys", systemMappingName(role)] });
  const key = table.exitCode === 0 ? parseMappingKey(table.stdout) : undefined;
  return key === undefined
    ? fail(
        "modified",
        `the LUKS header of the ${role} partition does not have the encryption settings that Corium wrote`,
      )
    : ok(new Secret("volume key", key));
}

async function computePairDigest(host: ExecHost): Promise<Result<string, AppError>> {
  const keys: string[] = [];
  for (const role of SYSTEM_VOLUME_ROLES) {
    const key = await readVolumeKey(host, role);
    if (!key.ok) return key;
    keys.push(key.value.reveal());
  }
  return ok(sha256Of(`corium volume pair ${keys.join(" ")}`));
}

/** Records that the two open volumes belong together. Only someone who knows both volume keys can do so. */
export async function recordVolumePair(
  host: Pick<Host, "exec" | "files">,
  devices: SystemVolumeDevices,
): Promise<Result<void, AppError>> {
  if (!(await isVerifiedBoot(host))) return ok(undefined);
  const digest = await computePairDigest(host);
  return digest.ok ? writePairDigest(host, devices.state, digest.value) : digest;
}

/**
 * Fails if one of the two open volumes was replaced. Anyone can bind a volume to this TPM, and code on it would run as
 * root while the other volume is open.
 */
export async function checkVolumePair(
  host: Pick<Host, "exec" | "files">,
  devices: SystemVolumeDevices,
): Promise<Result<void, AppError>> {
  if (!(await isVerifiedBoot(host))) return ok(undefined);
  const digest = await computePairDigest(host);
  if (!digest.ok) return digest;
  const header = await readSystemVolumeHeader(host, devices.state);
  if (!header.ok) return header;
  return header.value.pairDigest === digest.value
    ? ok(undefined)
    : fail("modified", "the state and data partitions do not belong to the same installation");
}

/** Returns true if `key` leads to the key of the open volume, and not only to a key slot that someone has added. */
export async function unlocksOpenVolume(
  host: ExecHost,
  { role, path }: { readonly role: SystemVolumeRole; readonly path: string },
  key: Secret,
): Promise<boolean> {
  const argv = ["cryptsetup", "-q", "luksDump", "--dump-volume-key", "--key-file", "-", path];
  const dump = await runLuksTool(host, "failed to read the volume key", { argv, stdin: key });
  const inUse = await readVolumeKey(host, role);
  return dump.ok && inUse.ok && dump.value.replaceAll(/\s/g, "").endsWith(`:${inUse.value.reveal()}`);
}
