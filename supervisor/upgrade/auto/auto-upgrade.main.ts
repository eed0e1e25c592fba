/**
 * Entry point and composition root of `corium auto-upgrade`, which corium-upgrade.timer starts. The `stopped`
 * subcommand runs after that service ends, `finish` is run by corium-upgrade-finish.service, and `grant` by
 * corium-upgrade-grant.service.
 */
import { parseOwnDocument } from "../../node/document/own-document.ts";
import { createRealHost } from "../../../lib/host/real.ts";
import { type AppError, fail, formatError } from "../../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../../lib/core/command.ts";
import { nodePaths } from "../../../lib/core/paths.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { version } from "../../../lib/core/version.ts";
import { PERSISTENT_ETC_PATHS } from "../../../render/parts.ts";
import { openState } from "../../../state/open.ts";
import { tryReadBootFacts } from "../../node/machine.ts";
import { createUpgradeService } from "../service.ts";
import { readBootedRelease } from "../slots.ts";
import { processWorkerUpgradeRequests } from "./grant.ts";
import { readAutoUpgradeRecord } from "./records.ts";
import { cleanUpAfterAutoUpgrade, runAutoUpgrade } from "./run.ts";
import { releaseUpgradeLockAfterTrial } from "./upgrade-lock.ts";

const VERBS = ["", "stopped", "finish", "grant"] as const;

export const autoUpgradeCommand: CliCommandHandler = async (argv, io) => {
  const verb = VERBS.find((known) => known === argv.join(" "));
  if (verb === undefined) {
    io.err(
      "usage: corium auto-upgrade [stopped|finish|grant] (started by systemd, as configured by `upgrades` in the document)\n",
    );
    return 2;
  }
  const emit = (text: string): void => io.err(`corium auto-upgrade: ${text}\n`);
  const result = await runSubcommand(verb, io.signal, emit);
  if (!result.ok) emit(formatError(result.error));
  return result.ok ? 0 : 1;
};

async function runSubcommand(
  verb: (typeof VERBS)[number],
  signal: AbortSignal,
  emit: (text: string) => void,
): Promise<Result<void, AppError>> {
  const paths = nodePaths();
  const host = createRealHost({ keptEtc: { directory: paths.keptEtc, paths: PERSISTENT_ETC_PATHS } });
  const boot = await tryReadBootFacts(host, paths);
  if (boot?.mode !== "disk") return fail("not-installed", "this machine is not an installed Corium node");
  const opened = openState(paths);
  if (!opened.ok) return opened;
  const ports = { host, paths, state: opened.value, version, signal };
  try {
    if (verb === "stopped") return ok(await cleanUpAfterAutoUpgrade(ports));
    const parse = (text: string, nowMs: number) => parseOwnDocument(opened.value, text, { nowMs });
    const upgrades = createUpgradeService({ ...ports, boot, parse });
    if (verb === "finish") return await releaseUpgradeLockAfterTrial({ ...ports, upgrades });
    const booted = await readBootedRelease({ host, boot });
    if (!booted.ok) return booted;
    if (verb === "grant") return await processWorkerUpgradeRequests({ ...ports, running: booted.value.release });
    await runAutoUpgrade({ ...ports, running: booted.value.release, upgrades });
    // Log the postponement too, because the journal is the only place to read it if the API is disabled.
    const { postponed } = readAutoUpgradeRecord(ports.state);
    if (postponed !== undefined) emit(`postponed: ${postponed.message}`);
    return ok(undefined);
  } finally {
    opened.value.close();
  }
}
