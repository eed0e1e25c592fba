/**
 * Makes one automatic upgrade attempt: fetches the release index, chooses a release and takes the next step that the
 * document allows.
 */
import { type IndexedRelease, buildReleaseDownloadUrl } from "../../../lib/bundle/index-model.ts";
import { findNextManualStep, selectUpgradeRelease } from "../../../lib/bundle/index-select.ts";
import type { Document } from "../../../config/document.ts";
import { getAutoUpgradeAction } from "../../../config/auto-upgrade-action.ts";
import type { PostponedFor } from "../../../api/auto-upgrade.ts";
import type { UpgradeAnswer } from "../../../api/upgrade.ts";
import { type AppError, appError } from "../../../lib/core/app-error.ts";
import { redactUrl } from "../../../lib/core/redact-url.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { formatOperationBusyMessage } from "../../../state/model.ts";
import type { UpgradeStartResult } from "../model.ts";
import { requestWorkerUpgradeLock } from "./request-lock.ts";
import { fetchAndCacheReleaseIndex } from "./fetch-index.ts";
import {
  type AutoUpgradeDependencies,
  type UpgradePostponementCause,
  postponedUpgradeFailure,
  UPGRADE_TIMER_REQUESTER,
} from "./model.ts";
import { updateAutoUpgradeRecord, readAutoUpgradeRecord } from "./records.ts";
import { NO_UPGRADE_SOURCE_ERROR } from "./report.ts";
import { emitReleaseChoiceEvents } from "./events.ts";
import { scheduleUpgradeLockRelease, acquireControllerUpgradeLock } from "./upgrade-lock.ts";

export interface AutoUpgradeAttemptResult {
  /**
   * After `staged`, the caller reads the index and the document again before starting the release, because the download
   * may have taken hours.
   */
  readonly outcome: Result<"done" | "staged", UpgradePostponementCause>;
  readonly release?: IndexedRelease;
}

type Outcome = AutoUpgradeAttemptResult["outcome"];

export interface AutoUpgradeAttemptContext {
  readonly document: Document;
  readonly hostname: string;
  /** True if too much time has passed since the scheduled start to reboot now. */
  readonly isLate: boolean;
}

export async function attemptAutoUpgrade(
  ports: AutoUpgradeDependencies,
  context: AutoUpgradeAttemptContext,
): Promise<AutoUpgradeAttemptResult> {
  const { running, upgrades } = ports;
  const source = context.document.upgrades.source?.url;
  if (source === undefined) return { outcome: postponedUpgradeFailure("no-source", NO_UPGRADE_SOURCE_ERROR) };
  const index = await fetchAndCacheReleaseIndex(ports, source, running);
  if (!index.ok)
    return { outcome: postponedUpgradeFailure(index.error.code === "source" ? "source" : "index", index.error) };
  const status = await upgrades.status();
  if (!status.ok) return { outcome: postponedUpgradeFailure("stage", status.error) };
  const releaseState = { running, failed: status.value.failed };
  const choice = selectUpgradeRelease(index.value.releases, releaseState);
  emitReleaseChoiceEvents(ports, choice, findNextManualStep(index.value.releases, releaseState));
  const { release } = choice;
  const duty = getAutoUpgradeAction(context.document.upgrades);
  if (release === undefined || duty === "look") return { outcome: ok("done") };
  const runningOperation = ports.state.operations.running();
  if (runningOperation !== undefined)
    return {
      release,
      outcome: postponedUpgradeFailure("busy", appError("busy", formatOperationBusyMessage(runningOperation))),
    };
  const { target } = status.value;
  if (target?.digest !== release.digest) {
    return {
      release,
      outcome: await stageRelease(ports, release, buildReleaseDownloadUrl(source, release.file), target),
    };
  }
  return { release, outcome: duty === "apply" ? await startUpgrade(ports, context, release) : ok("done") };
}

async function stageRelease(
  ports: AutoUpgradeDependencies,
  release: IndexedRelease,
  url: string,
  alreadyStaged: UpgradeAnswer["target"],
): Promise<Outcome> {
  const { state, upgrades } = ports;
  if (alreadyStaged !== undefined && readAutoUpgradeRecord(state).staged?.includes(alreadyStaged.digest) !== true) {
    const message = `release ${alreadyStaged.version} was staged manually, so the automatic upgrade does not start or replace it`;
    return postponedUpgradeFailure("other-staged", appError("staged", message, { hint: "start it with cctl upgrade" }));
  }
  updateAutoUpgradeRecord(state, {
    staged: [release.digest, ...(alreadyStaged === undefined ? [] : [alreadyStaged.digest])],
  });
  const staged = await awaitOperation(
    ports,
    "stage",
    await upgrades.stage({ url, requester: UPGRADE_TIMER_REQUESTER, isDryRun: false }),
  );
  if (!staged.ok) return staged;
  const status = await upgrades.status();
  if (!status.ok) return postponedUpgradeFailure("stage", status.error);
  const { target } = status.value;
  if (target?.digest === release.digest) return ok("staged");
  // The bundle's signature proves only who built it. The index determines whether it should be installed.
  updateAutoUpgradeRecord(state, { staged: target === undefined ? [] : [target.digest] });
  const message = `the bundle at ${redactUrl(url)} does not match the release index and will not be started`;
  return postponedUpgradeFailure(
    "stage",
    appError("swapped", message, { hint: "publish the release directory again" }),
  );
}

const TOO_LATE: AppError = {
  code: "late",
  message: "the release is staged, but the reboot window after the scheduled time has passed",
};

async function startUpgrade(
  ports: AutoUpgradeDependencies,
  context: AutoUpgradeAttemptContext,
  release: IndexedRelease,
): Promise<Outcome> {
  const { upgrades } = ports;
  const { document, hostname, isLate } = context;
  if (isLate) return postponedUpgradeFailure("late", TOO_LATE);
  // A dry run before the drain avoids draining for nothing. Another after the drain checks that the slot still holds
  // the chosen release.
  const apply = async (isDryRun: boolean): Promise<Outcome> => {
    // Do not turn a shutdown that is in progress into a reboot.
    if (ports.signal.aborted)
      return postponedUpgradeFailure("late", appError("stopped", "the automatic upgrade was stopped"));
    const started = await upgrades.apply({ requester: UPGRADE_TIMER_REQUESTER, isDryRun });
    if (isDryRun && started.ok && started.value.plan?.to.digest !== release.digest) {
      return postponedUpgradeFailure(
        "other-staged",
        appError("staged", "a different release was staged in the meantime"),
      );
    }
    return awaitOperation(ports, "start", started);
  };
  const checked = await apply(true);
  if (!checked.ok) return checked;
  if (document.role === "single") return apply(false);
  if ((await scheduleUpgradeLockRelease(ports)) === "ending") {
    return postponedUpgradeFailure(
      "busy",
      appError("turn", "this node has not yet released its previous upgrade lock"),
    );
  }
  const name = hostname.toLowerCase();
  const lock =
    document.role === "worker"
      ? await requestWorkerUpgradeLock(ports, name, release)
      : await acquireControllerUpgradeLock(ports, document, name, release.version);
  const ready = lock.ok ? await apply(true) : lock;
  const outcome = ready.ok ? await apply(false) : ready;
  await scheduleUpgradeLockRelease(ports);
  return outcome;
}

/**
 * Waits until this process has finished its part of the operation. An operation that continues after the reboot counts
 * as successful.
 */
async function awaitOperation(
  { state }: AutoUpgradeDependencies,
  reason: PostponedFor,
  started: UpgradeStartResult,
): Promise<Outcome> {
  if (!started.ok) return postponedUpgradeFailure(started.error.code === "busy" ? "busy" : reason, started.error);
  await started.value.ended;
  const { operation } = started.value;
  const failure = operation === undefined ? undefined : state.operations.get(operation)?.failureReason;
  return failure === undefined ? ok("done") : postponedUpgradeFailure(reason, appError(reason, failure));
}
