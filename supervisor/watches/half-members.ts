/**
 * A join that is cut off in its first half second leaves a member of etcd that can't go on, and while it is there neither its
 * machine nor any other becomes a controller. Looked for every two minutes on a controller; taken out only when somebody asks.
 */
import { freeUnfinished, readUnfinished } from "../../k0s/cluster/ask.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import type { Host } from "../../kit/ports.ts";
import type { Result } from "../../kit/result.ts";
import type { State } from "../../state/open.ts";
import type { Trouble } from "../status/health.ts";
import { readRemembered } from "./remembered.ts";
import { lookAgainAndAgain } from "./rounds.ts";

export interface HalfMemberWatch {
  readonly host: Host;
  readonly state: Pick<State, "events">;
  /** A controller in service that keeps its cluster in etcd. */
  readonly isAsked: () => boolean;
  /** Of this boot. */
  readonly memoryPath: string;
  readonly say: (line: string) => void;
}

/** By peer address: since when it has been seen, on the clock of this boot, and whether it was told. */
type Memory = Readonly<Record<string, { readonly sinceMs: number; readonly isTold?: true }>>;

export interface HalfMembers {
  readonly troubles: () => readonly Trouble[];
  /** Their addresses. Nothing that works is taken out, nor what may still be joining. */
  free(): Promise<Result<readonly string[], AppError>>;
  /** Until the signal. What fails is said and tried again at the next look. */
  watch(signal: AbortSignal): Promise<void>;
}

const POLL_MS = 120_000;
/** A join takes seconds to get a name, on a slow disk more. */
const JOINING_MS = 60_000;

const tell = (address: string): string =>
  `the controller ${address} has begun to join etcd and is not through, and until then no other can join; if its join was cut off, \`cctl free-member NODE\` lets go of it`;

export function halfMembers({ host, state, isAsked, memoryPath, say }: HalfMemberWatch): HalfMembers {
  let memory: Memory = {};
  const isLate = ({ sinceMs }: Memory[string]): boolean => host.clock.monotonicMs() - sinceMs >= JOINING_MS;

  async function look(): Promise<Result<readonly string[], AppError>> {
    const found = await readUnfinished(host);
    if (!found.ok) return found;
    const sinceMs = host.clock.monotonicMs();
    memory = Object.fromEntries(found.value.map((address) => [address, memory[address] ?? { sinceMs }]));
    return found;
  }

  async function round(): Promise<void> {
    if (!isAsked()) return;
    const before = JSON.stringify(memory);
    // Without a quorum etcd says nothing, and other watches say that.
    if (!(await look()).ok) return;
    const atMs = host.clock.nowMs();
    for (const [address, known] of Object.entries(memory)) {
      if (known.isTold === true || !isLate(known)) continue;
      state.events.add({ atMs, kind: "half-member", severity: "error", message: tell(address) });
      memory = { ...memory, [address]: { ...known, isTold: true } };
    }
    if (JSON.stringify(memory) !== before) await host.files.write(memoryPath, JSON.stringify(memory), { mode: 0o600 });
  }

  return {
    troubles: () =>
      Object.entries(memory).flatMap(([address, known]) =>
        isLate(known) ? [{ name: "etcd", message: tell(address) }] : [],
      ),
    async free() {
      const found = await look();
      if (!found.ok) return found;
      const young = found.value.find((address) => !isLate(memory[address] ?? { sinceMs: Infinity }));
      if (young !== undefined) {
        return fail("joining", `the controller ${young} may be joining right now, and is let be`, {
          hint: "ask again in a minute",
        });
      }
      for (const address of found.value) {
        const freed = await freeUnfinished(host, address);
        if (!freed.ok) return freed;
        const { [address]: _gone, ...others } = memory;
        memory = others;
      }
      return found;
    },
    async watch(signal) {
      memory = await readRemembered<Memory>(host, memoryPath, {});
      await lookAgainAndAgain({ host, say, what: "etcd's members", pollMs: POLL_MS, round }, signal);
    },
  };
}
