/**
 * Wraps one call to a fake host. The call is counted and recorded, and a power loss or disk failure can be injected
 * there.
 */
export type TrackedHostCall = <T>(name: string, work: () => T | Promise<T>, failure?: () => T) => Promise<T>;

/** Signals a simulated power loss. It is thrown rather than returned, because no production code may handle it. */
export class MachineDied extends Error {
  constructor(call: string) {
    super(`power lost at ${call}`);
  }
}

/** The fault injected into a call: a power loss before, during or after it, or a failure with no effect. */
export type InjectedFault = "before" | "during" | "after" | "fails";

export interface HostCallTracker {
  readonly call: TrackedHostCall;
  readonly names: readonly string[];
  readonly isDead: boolean;
  /** True if power will be lost during the current call, so fake programs should leave their work unfinished. */
  readonly isTearing: boolean;
  /** Injects a fault into the `count`-th call from now. */
  fateAt(count: number, fate: InjectedFault): void;
  revive(): void;
}

export function createHostCallTracker(onCall?: () => void): HostCallTracker {
  const names: string[] = [];
  let pending: { count: number; readonly fate: InjectedFault } | undefined;
  let isDead = false;
  let isTearing = false;
  const die = (name: string): never => {
    isDead = true;
    throw new MachineDied(name);
  };
  return {
    names,
    get isDead() {
      return isDead;
    },
    get isTearing() {
      return isTearing;
    },
    fateAt: (count, fate) => {
      pending = { count, fate };
    },
    revive: () => {
      isDead = false;
      isTearing = false;
      pending = undefined;
    },
    async call(name, work, failure) {
      if (isDead) throw new MachineDied(name);
      onCall?.();
      names.push(name);
      if (pending !== undefined) pending.count -= 1;
      const fate = pending?.count === 0 ? pending.fate : undefined;
      if (fate === "before") die(name);
      await Promise.resolve();
      if (fate === "fails" && failure !== undefined) return failure();
      isTearing = fate === "during";
      const result = await work();
      isTearing = false;
      if (fate === "after" || fate === "during") die(name);
      return result;
    },
  };
}
