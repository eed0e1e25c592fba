/**
 * A join that is cut off in its first half second leaves a member of etcd that can't go on, and while it is there neither its
 * machine nor any other becomes a controller. Looked for every two minutes on a controller; taken out only when somebody asks.
 */
import { freeUnfinished, readUnfinished } from "../../k0s/cluster/ask.ts";
import { readLocalMembers } from "../../k0s/cluster/etcd-peers.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Trouble } from "../node/trouble.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

export interface HalfMemberWatch extends WatchPorts {
  /** A controller in service that keeps its cluster in etcd. */
  readonly isAsked: () => boolean;
}

/** By peer address: since when it has been seen, on the clock of this boot, and whether it was told. */
type Memory = Readonly<Record<string, { readonly sinceMs: number; readonly isTold?: true }>>;

export interface HalfMembers extends Watcher {
  readonly troubles: () => readonly Trouble[];
  /** Their addresses. Nothing that works is taken out, nor what may still be joining. */
  free(): Promise<Result<readonly string[], AppError>>;
}

const POLL_MS = 120_000;
/** A join takes seconds to get a name, on a slow disk more. */
const JOINING_MS = 60_000;

const describe = (address: string): string =>
  `the controller ${address} has begun to join etcd and is not through, and until then no other can join; if its join was cut off, \`cctl free-member NODE\` lets go of it`;

export function halfMembers(watch: HalfMemberWatch): HalfMembers {
  const { host, isAsked } = watch;
  const memory = remembered<Memory>(watch, {});
  const isLate = ({ sinceMs }: Memory[string]): boolean => host.clock.monotonicMs() - sinceMs >= JOINING_MS;

  async function ask(): Promise<Result<readonly string[], AppError>> {
    const found = await readUnfinished(host);
    if (!found.ok) return found;
    const sinceMs = host.clock.monotonicMs();
    memory.value = Object.fromEntries(found.value.map((address) => [address, memory.value[address] ?? { sinceMs }]));
    return found;
  }

  async function look(): Promise<void> {
    if (!isAsked()) return;
    // Starting k0s is expensive, so it is only asked to confirm what the local list shows.
    if ((await readLocalMembers(host))?.every(({ name }) => name !== "") === true) {
      memory.value = {};
      return;
    }
    // Without a quorum etcd says nothing, and other watches say that.
    if (!(await ask()).ok) return;
    for (const [address, known] of Object.entries(memory.value)) {
      if (known.isTold === true || !isLate(known)) continue;
      tell(watch, { kind: "half-member", severity: "error", message: describe(address) });
      memory.value = { ...memory.value, [address]: { ...known, isTold: true } };
    }
  }

  return {
    troubles: () =>
      Object.entries(memory.value).flatMap(([address, known]) =>
        known.isTold === true ? [{ name: "etcd", message: describe(address) }] : [],
      ),
    async free() {
      const found = await ask();
      if (!found.ok) return found;
      const young = found.value.find((address) => !isLate(memory.value[address] ?? { sinceMs: Infinity }));
      if (young !== undefined) {
        return fail("joining", `the controller ${young} may be joining right now, and is let be`, {
          hint: "ask again in a minute",
        });
      }
      for (const address of found.value) {
        const freed = await freeUnfinished(host, address);
        if (!freed.ok) return freed;
        const { [address]: _gone, ...others } = memory.value;
        memory.value = others;
      }
      return found;
    },
    ...watcher(watch, { look, memory, pollMs: POLL_MS, failure: "etcd's members could not be watched" }),
  };
}
