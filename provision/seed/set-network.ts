/** Configures the interfaces that a seed's network-config describes. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { findOutdatedRenderedFiles, writeFiles } from "../../lib/files/write.ts";
import { CONSOLE_LINK_FILE_PREFIX, NETWORKD_DIRECTORY, NETWORKD_FILE_PREFIX } from "../../render/network.ts";
import { networkLinkChangeHooks, readUnmetLinkConditions, waitForNetworkConditions } from "../network/hooks.ts";
import { parseDesiredLinkState } from "../network/parse.ts";
import { SEED_LINK_FILE_PREFIX } from "./render.ts";

export interface SeedNetworkDependencies {
  readonly host: Host;
  readonly report: (message: string) => void;
  readonly warn: (message: string) => void;
}

type Paths = Promise<Result<readonly string[], AppError>>;

export async function listNetworkdFiles({ files }: Host, prefix: string): Paths {
  const names = await files.list(NETWORKD_DIRECTORY);
  if (!names.ok) return names.error.code === "ENOENT" ? ok([]) : names;
  return ok(names.value.filter((name) => name.startsWith(prefix)).map((name) => `${NETWORKD_DIRECTORY}/${name}`));
}

export const listSeedLinkFiles = (host: Host): Paths => listNetworkdFiles(host, SEED_LINK_FILE_PREFIX);

export const listConsoleLinkFiles = (host: Host): Paths => listNetworkdFiles(host, CONSOLE_LINK_FILE_PREFIX);

/** Replaces the files of any earlier seed, and waits for the addresses. It is safe to run again. */
export async function replaceSeedLinkFiles(
  { host, report, warn }: SeedNetworkDependencies,
  files: readonly RenderedFile[],
): Promise<Result<void, AppError>> {
  const existing = await listSeedLinkFiles(host);
  if (!existing.ok) return existing;
  if (existing.value.length + files.length === 0) return ok(undefined);
  const removals = existing.value.filter((path) => !files.some((file) => file.path === path)).map((path) => ({ path }));
  const outdated = await findOutdatedRenderedFiles(host, files);
  const written = outdated.ok ? await writeFiles(host, [...outdated.value, ...removals]) : outdated;
  if (!written.ok) return written;
  // An earlier run may have been killed before its reload. A reload does not disturb links whose files are unchanged.
  const reloaded = await networkLinkChangeHooks.after([], { host, reason: "first-boot", warn });
  if (!reloaded.ok) return reloaded;
  const documentFiles = await listNetworkdFiles(host, NETWORKD_FILE_PREFIX);
  if (!documentFiles.ok) return documentFiles;
  // A document's links may have taken over these interfaces, and first boot waits for those itself.
  if (documentFiles.value.length > 0) return ok(undefined);
  // The console's address also takes precedence, and was probably set because the seed's does not work.
  const consoleFiles = await listConsoleLinkFiles(host);
  if (consoleFiles.ok && consoleFiles.value.length > 0) return ok(undefined);
  const wanted = files
    .map(({ content }) => parseDesiredLinkState(content))
    .map((link) => (link.addresses.length > 0 && link.lease === 6 ? { ...link, lease: undefined } : link));
  const unmet = await waitForNetworkConditions(host, () => readUnmetLinkConditions(host, wanted), report);
  if (unmet.length > 0) warn(`the seed's network-config is not in effect yet: ${unmet.join("; ")}`);
  return ok(undefined);
}
