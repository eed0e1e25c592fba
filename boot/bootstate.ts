/**
 * The boot environment transitions behind `corium bootstate`, which implements RAUC's custom bootloader backend. During
 * an install, RAUC calls `set-state TARGET bad` and then `set-primary TARGET`. So set-primary must itself make the slot
 * bootable, and it arms a single trial boot. Only mark-good makes that slot the default for later boots.
 */
import { fail } from "../lib/core/app-error.ts";
import type { AppError } from "../lib/core/app-error.ts";
import { ok } from "../lib/core/result.ts";
import type { Result } from "../lib/core/result.ts";
import { otherSlot } from "./bootenv.ts";
import type { BootEnv, BootSlot } from "./bootenv.ts";

export const getNextBootSlot = (env: BootEnv): BootSlot => env.try ?? env.good;

/** Returns a slot's state in RAUC's terms, where an empty slot counts as bad, like a broken one. */
export const getRaucSlotState = (env: BootEnv, slot: BootSlot): "good" | "bad" =>
  env.state[slot] === "good" ? "good" : "bad";

type Without<T, K extends keyof T> = Omit<T, K>;
const withoutArmedTrial = ({ try: _armed, ...rest }: BootEnv): Without<BootEnv, "try"> => rest;
const withoutTrialState = ({ try: _armed, tried: _started, ...rest }: BootEnv): Without<BootEnv, "try" | "tried"> =>
  rest;

/**
 * Marks `slot` bootable and arms one trial boot of it. If it is already the default slot, any armed trial is cleared
 * instead.
 */
export function withTrialBootArmed(env: BootEnv, slot: BootSlot): BootEnv {
  const bootable: BootEnv = { ...withoutTrialState(env), state: { ...env.state, [slot]: "good" } };
  return slot === env.good ? bootable : { ...bootable, try: slot };
}

/** Marks a slot as failed. Refuses the default slot, because that would leave nothing to boot. */
export function withSlotMarkedBad(env: BootEnv, slot: BootSlot): Result<BootEnv, AppError> {
  if (env.good === slot) {
    const other = otherSlot(slot);
    return fail("last-good-slot", `cannot mark slot ${slot} as bad because it is the default boot slot`, {
      hint:
        env.state[other] === "good" ? `make slot ${other} the default boot slot first` : "there is no other good slot",
    });
  }
  const kept: BootEnv = env.try === slot ? withoutArmedTrial(env) : env;
  return ok({ ...kept, state: { ...env.state, [slot]: "fail" } });
}

/**
 * Marks a slot as good. The running slot (`booted`) also becomes the default; for the other slot this only records that
 * its contents are intact.
 */
export function withSlotMarkedGood(env: BootEnv, slot: BootSlot, booted: BootSlot): BootEnv {
  const state = { ...env.state, [slot]: "good" as const };
  return slot === booted ? { ...withoutTrialState(env), good: slot, state } : { ...env, state };
}

export type BootStateRequest =
  | { readonly kind: "show" }
  | { readonly kind: "get-primary" }
  | { readonly kind: "get-current" }
  | { readonly kind: "get-state"; readonly slot: BootSlot }
  | { readonly kind: "set-primary"; readonly slot: BootSlot }
  | { readonly kind: "set-state"; readonly slot: BootSlot; readonly verdict: "good" | "bad" }
  | { readonly kind: "mark-good" };

const isSlot = (text: string | undefined): text is BootSlot => text === "A" || text === "B";

/**
 * Parses the arguments of `corium bootstate`, or returns undefined if they are invalid. All commands but show and
 * mark-good are defined by RAUC.
 */
export function parseBootStateArguments(argv: readonly string[]): BootStateRequest | undefined {
  const [kind, slot, verdict, ...rest] = argv;
  if (rest.length > 0) return undefined;
  if (
    (kind === "show" || kind === "get-primary" || kind === "get-current" || kind === "mark-good") &&
    slot === undefined
  ) {
    return { kind };
  }
  if ((kind === "get-state" || kind === "set-primary") && isSlot(slot) && verdict === undefined) return { kind, slot };
  if (kind === "set-state" && isSlot(slot) && (verdict === "good" || verdict === "bad")) return { kind, slot, verdict };
  return undefined;
}

export interface BootStateOutcome {
  /** The text to print on standard output. */
  readonly answer: string;
  /** The environment to write, with its generation incremented. It is absent if nothing changed. */
  readonly next?: BootEnv;
}

const sameExceptGeneration = (a: BootEnv, b: BootEnv): boolean =>
  a.good === b.good && a.try === b.try && a.tried === b.tried && a.state.A === b.state.A && a.state.B === b.state.B;

/** Computes the output of a bootstate request and the new boot environment, if the request changes it. */
export function evaluateBootStateRequest(
  env: BootEnv,
  request: BootStateRequest,
  booted: BootSlot,
): Result<BootStateOutcome, AppError> {
  const change = (next: BootEnv): Result<BootStateOutcome, AppError> =>
    ok(
      sameExceptGeneration(env, next)
        ? { answer: "" }
        : { answer: "", next: { ...next, generation: env.generation + 1 } },
    );
  switch (request.kind) {
    case "show":
      return ok({ answer: `${JSON.stringify({ ...env, booted, primary: getNextBootSlot(env) })}\n` });
    case "get-primary":
      return ok({ answer: `${getNextBootSlot(env)}\n` });
    case "get-current":
      return ok({ answer: `${booted}\n` });
    case "get-state":
      return ok({ answer: `${getRaucSlotState(env, request.slot)}\n` });
    case "set-primary":
      return change(withTrialBootArmed(env, request.slot));
    case "mark-good":
      return change(withSlotMarkedGood(env, booted, booted));
    case "set-state": {
      if (request.verdict === "good") return change(withSlotMarkedGood(env, request.slot, booted));
      const marked = withSlotMarkedBad(env, request.slot);
      return marked.ok ? change(marked.value) : marked;
    }
    default:
      return request satisfies never;
  }
}
