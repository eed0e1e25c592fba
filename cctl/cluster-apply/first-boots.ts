/**
 * Brings new machines into service. All get their documents at once, so that they install and prepare their disks in
 * parallel. A machine joins only when it gets its token: the controllers one at a time, and then the workers.
 */
import type { JoinTokenAnswer, NodeAnswer } from "../../api/wire.ts";
import { JOIN_TOKEN_SECRET } from "../../config/cluster/render.ts";
import { secretFilePath } from "../../config/secret-files.ts";
import { type AppError, appError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { forgetMediaKey } from "../media/keys.ts";
import { readClusterRecord, writeClusterRecord } from "../store/cluster-record.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import { followMovedMachine } from "./locate.ts";
import { type ClusterPlan, type PlannedMachine, formatMachineNames, isController, needsFirstBoot } from "./model.ts";
import { type ApplySession, POLL_INTERVAL_MS, interruptedFailure, mapConcurrently } from "./session.ts";

/** A machine fails once it has reported the same activity for this long. Encrypting or pulling images can be slow. */
const NO_PROGRESS_TIMEOUT_MS = 60 * 60_000;
const TOKEN_TIMEOUT_MS = 120_000;
/** With many machines, each is polled less often, so that the total rate of requests stays the same. */
const MACHINES_AT_FULL_RATE = 20;

interface FirstBoots {
  readonly session: ApplySession;
  readonly plan: ClusterPlan;
  readonly intervalMs: number;
  /** Aborted when the run ends early. */
  readonly signal: AbortSignal;
}

export async function runFirstBoots(session: ApplySession, plan: ClusterPlan): Promise<Result<unknown, AppError>> {
  const machines = plan.machines.filter(needsFirstBoot);
  const sent = await sendDocuments(session, plan);
  if (!sent.ok) return sent;
  const stop = new AbortController();
  const run: FirstBoots = {
    session,
    plan,
    intervalMs: POLL_INTERVAL_MS * Math.max(1, machines.length / MACHINES_AT_FULL_RATE),
    signal: AbortSignal.any([stop.signal, session.context.io.signal]),
  };
  const failures = new Map<PlannedMachine, AppError>();
  const finished = new Set<PlannedMachine>();
  const issuers = plan.machines.filter((one) => isController(one) && one.status.bootstrapped);
  const start = async (one: PlannedMachine, turn: Turn): Promise<void> => {
    const result = await bringIntoService(run, one, { turn, issuers });
    if (result.ok) {
      finished.add(one);
      if (isController(one)) issuers.push(result.value);
    } else if (!run.signal.aborted) {
      failures.set(one, result.error);
      // Nothing more joins a cluster whose set of controllers is not the planned one.
      if (isController(one)) stop.abort();
    }
  };
  const isFounder = ({ machine }: PlannedMachine): boolean => machine.name === plan.founder;
  const controllers = machines.filter(isController).toSorted((a, b) => Number(isFounder(b)) - Number(isFounder(a)));
  let turn: Turn = { isOpen: () => true, after: "" };
  const running: Promise<void>[] = [];
  for (const one of controllers) {
    running.push(start(one, turn));
    turn = { isOpen: () => finished.has(one), after: one.machine.name };
  }
  await Promise.all([...running, ...machines.filter((one) => !isController(one)).map((one) => start(one, turn))]);
  if (session.context.io.signal.aborted) return interruptedFailure();
  return failures.size === 0 ? ok(undefined) : summarizeFailures(machines, failures, finished);
}

async function sendDocuments(session: ApplySession, plan: ClusterPlan): Promise<Result<unknown, AppError>> {
  const machines = plan.machines.filter(({ action }) => action === "set-up");
  const failures = new Map<PlannedMachine, AppError>();
  const send = async (one: PlannedMachine): Promise<void> => {
    const { machine, client, text, secrets, current } = one;
    const body = { document: text, secrets, ...(plan.acknowledgesPatch ? { acknowledge: true } : {}) };
    const response = await client.post("/v1/config", body);
    // A machine that has just rebooted from its disk may have started on the same document by itself.
    const hasStarted = !response.ok && response.error.code === "busy" && current?.text === text;
    if (!response.ok && !hasStarted) return void failures.set(one, response.error);
    if (machine.mac !== undefined) session.installedMacs.add(machine.mac);
    session.report(machine.name, "got its document");
  };
  // The founder goes first: the other documents make sense only if it has its own.
  const founder = machines.find(({ machine }) => machine.name === plan.founder);
  if (founder !== undefined) await send(founder);
  const others = failures.size === 0 ? machines.filter((one) => one !== founder) : [];
  await mapConcurrently(others, send);
  const received = [...(founder === undefined ? [] : [founder]), ...others].filter((one) => !failures.has(one));
  const recorded = await recordDocumentsSent(session, received);
  if (session.context.io.signal.aborted) return interruptedFailure();
  return failures.size === 0 ? recorded : summarizeFailures(machines, failures, new Set());
}

async function recordDocumentsSent(
  { context, cluster }: ApplySession,
  machines: readonly PlannedMachine[],
): Promise<Result<unknown, AppError>> {
  const record = await readClusterRecord(context, cluster.name);
  if (!record.ok || machines.length === 0) return record;
  const known = record.value.machines;
  const entries = machines.map(({ machine: { name } }) => [name, { ...known[name], isDocumentSent: true }]);
  return writeClusterRecord(context, cluster.name, {
    ...record.value,
    machines: { ...known, ...Object.fromEntries(entries) },
  });
}

interface Turn {
  readonly isOpen: () => boolean;
  /** The name of the machine that goes before. */
  readonly after: string;
}

/** Follows one machine until it is in service, and gives it a token when its turn has come. */
async function bringIntoService(
  run: FirstBoots,
  planned: PlannedMachine,
  { turn, issuers }: { readonly turn: Turn; readonly issuers: readonly PlannedMachine[] },
): Promise<Result<PlannedMachine, AppError>> {
  const { session, intervalMs, signal } = run;
  const { context, report } = session;
  const { machine, document } = planned;
  let one = planned;
  let needsToken = document.join?.tokenFrom?.file === secretFilePath(JOIN_TOKEN_SECRET);
  // An attempt that began with the token of an earlier run does not read the new one, so it gets a second chance.
  let mayHaveOldToken = needsToken && planned.current !== undefined;
  let last = { activity: "", atMs: context.clock.monotonicMs() };
  const note = (activity: string): undefined => {
    if (activity !== last.activity) last = { activity, atMs: context.clock.monotonicMs() };
    report(machine.name, activity);
    return undefined;
  };

  const poll = async (): Promise<Result<unknown, AppError> | undefined> => {
    const response = await one.client.get("/v1/node");
    if (!response.ok) {
      const before = one;
      one = await followMovedMachine(session, one);
      if (one === before && response.error.code === "wrong-peer") return err(RESTARTED_FROM_MEDIA_ERROR);
      return note(response.error.code === "unreachable" ? "waiting for it to respond again" : response.error.message);
    }
    const status = response.value.json as NodeAnswer;
    if (status.bootstrapped) return ok(undefined);
    const isInstalled = status.setup?.isLive === false;
    // A failure before the token has been sent may be due to the token's absence, and the token starts a new attempt.
    if (status.setup?.state === "failed" && mayHaveOldToken && !needsToken)
      [needsToken, mayHaveOldToken] = [true, false];
    if (status.setup?.state === "failed" && !(needsToken && isInstalled)) return err(toSetupError(one, status));
    if (!needsToken || !isInstalled) return note(describeActivity(status));
    if (!turn.isOpen()) {
      last = { activity: "", atMs: context.clock.monotonicMs() };
      return note(`waiting for its turn to join, after ${turn.after}`);
    }
    const token = await createJoinToken(run, issuers, isController(one) ? "controller" : "worker");
    if (!token.ok) return token;
    const sent = await one.client.post("/v1/config", { secrets: { [JOIN_TOKEN_SECRET]: token.value } });
    if (!sent.ok)
      return ["unreachable", "busy"].includes(sent.error.code) ? note("waiting for it to respond again") : sent;
    needsToken = false;
    return note("got its join token");
  };
  const hasStalled = (): boolean => context.clock.monotonicMs() - last.atMs > NO_PROGRESS_TIMEOUT_MS;
  const result = await pollUntil(
    context.clock,
    { intervalMs, signal },
    poll,
    (end) => end !== undefined || hasStalled(),
  );
  if (result === undefined) return fail("timeout", `no progress for an hour: ${last.activity}`);
  if (!result.ok) {
    report(machine.name, "failed");
    return result;
  }
  report(machine.name, "in service");
  if (machine.mac !== undefined) await forgetMediaKey(context, { kind: "netboot", mac: machine.mac });
  return ok(one);
}

const RESTARTED_FROM_MEDIA_ERROR = appError(
  "wrong-peer",
  "the machine now has another fingerprint: it restarted from the boot media, or another machine has its address",
);

function describeActivity({ operation, setup }: NodeAnswer): string {
  if (setup?.isLive === true && setup.state === "done") return "installed; rebooting from its disk";
  const activity = operation?.message ?? operation?.step ?? setup?.message ?? "starting";
  return setup?.isLive === true ? `installing: ${activity}` : activity;
}

function toSetupError({ client }: PlannedMachine, { setup }: NodeAnswer): AppError {
  const what = setup?.isLive === true ? "the installation" : "the first boot";
  return appError("operation", `${what} failed`, { details: setup?.error ?? [`see cctl events ${client.name}`] });
}

/** Asks each controller in turn. One that has just accepted another controller may briefly be unable to answer. */
async function createJoinToken(
  { session, intervalMs, signal }: FirstBoots,
  issuers: readonly PlannedMachine[],
  role: "controller" | "worker",
): Promise<Result<string, AppError>> {
  const askAll = async (): Promise<Result<string, AppError>> => {
    let cause = appError("not-in-service", "no controller is in service");
    for (const { client } of issuers) {
      const response = await client.post("/v1/join-token", { role });
      if (response.ok) return ok((response.value.json as JoinTokenAnswer).token);
      cause = response.error;
    }
    return fail(cause.code, "failed to create a join token", { cause });
  };
  return pollUntil(session.context.clock, { intervalMs, timeoutMs: TOKEN_TIMEOUT_MS, signal }, askAll, (one) => one.ok);
}

function summarizeFailures(
  machines: readonly PlannedMachine[],
  failures: ReadonlyMap<PlannedMachine, AppError>,
  finished: ReadonlySet<PlannedMachine>,
): Result<never, AppError> {
  const waiting = machines.filter((one) => !failures.has(one) && !finished.has(one));
  const details = [...failures].flatMap(([{ machine, client }, error]) =>
    `${machine.name}: ${formatError(stripNodeNameFromError(client.label, error))}`.split("\n"),
  );
  if (finished.size > 0) details.push(`in service: ${formatMachineNames([...finished])}`);
  if (waiting.length > 0) details.push(`not in service yet: ${formatMachineNames(waiting)}`);
  return fail(
    [...failures.values()][0]?.code ?? "operation",
    `failed to set up ${formatMachineNames([...failures.keys()])}`,
    {
      details,
      hint: "fix the cause, then run the same command again to continue",
    },
  );
}
