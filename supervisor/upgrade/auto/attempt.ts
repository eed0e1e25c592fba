/** One attempt of the timer: look, choose, and take the next step that the document allows. */
import { type Listed, urlIn } from "../../../lib/bundle/index-model.ts";
import { selectRelease } from "../../../lib/bundle/index-select.ts";
import type { Document } from "../../../config/document.ts";
import { upgradeDutyOf } from "../../../config/upgrade-duty.ts";
import type { PostponedFor } from "../../../api/automatic.ts";
import type { UpgradeAnswer } from "../../../api/upgrade.ts";
import { type AppError, appError } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { inTheWay } from "../../../state/model.ts";
import type { Started } from "../model.ts";
import { askForTurn } from "./ask-for-turn.ts";
import { lookAtSource } from "./look.ts";
import { type Automatic, type Obstacle, postpone, TIMER } from "./model.ts";
import { changeRecord, readRecord } from "./records.ts";
import { NO_SOURCE } from "./report.ts";
import { tellChoice } from "./tell.ts";
import { handOverTurn, takeTurn } from "./turn.ts";

export interface Attempted {
  /** `staged`: that may have taken hours, so index and document are looked at anew before the release is started. */
  readonly outcome: Result<"done" | "staged", Obstacle>;
  readonly release?: Listed;
}

type Outcome = Attempted["outcome"];

export interface Occasion {
  readonly document: Document;
  readonly hostname: string;
  /** Too long after the schedule for a restart. */
  readonly isLate: boolean;
}

export async function attempt(automatic: Automatic, occasion: Occasion): Promise<Attempted> {
  const { running, upgrades } = automatic;
  const source = occasion.document.upgrades.source?.url;
  if (source === undefined) return { outcome: postpone("no-source", NO_SOURCE) };
  const index = await lookAtSource(automatic, source, running);
  if (!index.ok) return { outcome: postpone(index.error.code === "source" ? "source" : "index", index.error) };
  const status = await upgrades.status();
  if (!status.ok) return { outcome: postpone("stage", status.error) };
  const choice = selectRelease(index.value.releases, { running, failed: status.value.failed });
  tellChoice(automatic, choice);
  const { release } = choice;
  const duty = upgradeDutyOf(occasion.document.upgrades);
  if (release === undefined || duty === "look") return { outcome: ok("done") };
  const open = automatic.state.operations.running();
  if (open !== undefined) return { release, outcome: postpone("busy", appError("busy", inTheWay(open))) };
  const { target } = status.value;
  if (target?.digest !== release.digest) {
    return { release, outcome: await stage(automatic, release, urlIn(source, release.file), target) };
  }
  return { release, outcome: duty === "apply" ? await start(automatic, occasion, release) : ok("done") };
}

async function stage(
  automatic: Automatic,
  release: Listed,
  url: string,
  before: UpgradeAnswer["target"],
): Promise<Outcome> {
  const { state, upgrades } = automatic;
  if (before !== undefined && readRecord(state).staged?.includes(before.digest) !== true) {
    const message = `somebody has staged release ${before.version}, which the timer neither starts nor replaces`;
    return postpone("other-staged", appError("staged", message, { hint: "start it with cctl upgrade" }));
  }
  changeRecord(state, { staged: [release.digest, ...(before === undefined ? [] : [before.digest])] });
  const staged = await follow(automatic, "stage", await upgrades.stage({ url, requester: TIMER, isDryRun: false }));
  if (!staged.ok) return staged;
  const status = await upgrades.status();
  if (!status.ok) return postpone("stage", status.error);
  const { target } = status.value;
  if (target?.digest === release.digest) return ok("staged");
  // The bundle's signature says who made it; only the index says that it is wanted.
  changeRecord(state, { staged: target === undefined ? [] : [target.digest] });
  const message = `${url} is not the bundle that the index lists, and is not started`;
  return postpone("stage", appError("swapped", message, { hint: "publish the folder again" }));
}

const TOO_LATE: AppError = { code: "late", message: "it is staged, and it is too long after the schedule to restart" };

async function start(automatic: Automatic, occasion: Occasion, release: Listed): Promise<Outcome> {
  const { upgrades } = automatic;
  const { document, hostname, isLate } = occasion;
  if (isLate) return postpone("late", TOO_LATE);
  // The dry run spares a drain for nothing. After the drain it tells whether the slot still holds what was chosen.
  const apply = async (isDryRun: boolean): Promise<Outcome> => {
    // A machine that is being switched off must not be restarted instead.
    if (automatic.signal.aborted) return postpone("late", appError("stopped", "the timer was stopped"));
    const started = await upgrades.apply({ requester: TIMER, isDryRun });
    if (isDryRun && started.ok && started.value.plan?.to.digest !== release.digest) {
      return postpone("other-staged", appError("staged", "somebody has staged another release meanwhile"));
    }
    return follow(automatic, "start", started);
  };
  const checked = await apply(true);
  if (!checked.ok) return checked;
  if (document.role === "single") return apply(false);
  if ((await handOverTurn(automatic)) === "ending") {
    return postpone("busy", appError("turn", "this node's last turn is not given back yet"));
  }
  const name = hostname.toLowerCase();
  const turn =
    document.role === "worker"
      ? await askForTurn(automatic, name, release)
      : await takeTurn(automatic, document, name, release.version);
  const ready = turn.ok ? await apply(true) : turn;
  const outcome = ready.ok ? await apply(false) : ready;
  await handOverTurn(automatic);
  return outcome;
}

/** Until this process is through with the operation; one that goes on after the reboot has not failed. */
async function follow({ state }: Automatic, reason: PostponedFor, started: Started): Promise<Outcome> {
  if (!started.ok) return postpone(started.error.code === "busy" ? "busy" : reason, started.error);
  await started.value.ended;
  const { operation } = started.value;
  const failure = operation === undefined ? undefined : state.operations.get(operation)?.failureReason;
  return failure === undefined ? ok("done") : postpone(reason, appError(reason, failure));
}
