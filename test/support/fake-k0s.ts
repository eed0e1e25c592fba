/**
 * The fake of k0s's command line for fakeHost. Tests set its state, and use `on` to observe, replace or fail a command.
 * The VM tests use the much larger simulator instead.
 */
import type { FakeHost, FakeProgram } from "./fake-host.ts";
import { type K0sCall, k0sError, type K0sOutput, parseK0sCall, startsWithWords } from "./fake-k0s/call.ts";
import { fakeCharts } from "./fake-k0s/charts.ts";
import { runK0sCall } from "./fake-k0s/commands.ts";
import { fakeKube } from "./fake-k0s/kube.ts";
import type { K0sState } from "./fake-k0s/model.ts";
import { fakeStacks } from "./fake-k0s/stacks.ts";

export { k0sError };

/** A fixed output, or a function that returns undefined to let the command run. `run` runs it without any override. */
type Override = K0sOutput | ((call: K0sCall, run: () => K0sOutput) => K0sOutput | void | Promise<K0sOutput | void>);

/** Overrides by the first words of a command, such as `etcd leave`. The key `*` matches every command. */
export type K0sOverrides = Readonly<Record<string, Override>>;

export interface FakeK0s extends K0sState {
  readonly program: FakeProgram;
  /** Adds an override, which goes before the earlier ones. Returns a function that removes it. */
  on(command: string, override: Override): () => void;
}

const fakesByProgram = new WeakMap<FakeProgram, FakeK0s>();

export function fakeK0s({ on = {}, ...state }: Partial<K0sState> & { readonly on?: K0sOverrides } = {}): FakeK0s {
  let overrides = Object.entries(on);
  const k0s: FakeK0s = {
    version: "v1.36.3+k0s.2",
    slowness: 1,
    probes: { pid: 0, count: 0 },
    exits: [],
    isConnected: true,
    controlPlane: { members: ["n1"], leader: "n1" },
    kube: fakeKube(),
    charts: fakeCharts(({ releaseName }) => (releaseName === k0s.badChart ? "can't locate chart" : undefined)),
    stacks: fakeStacks({ delayMs: 0 }),
    uninstalled: new Set(),
    objects: new Map(),
    ...state,
    on(command, override) {
      const added: [string, Override] = [command, override];
      overrides = [added, ...overrides];
      return () => void (overrides = overrides.filter((each) => each !== added));
    },
    async program(request, host) {
      const call = parseK0sCall(request, host);
      const run = () => runK0sCall(call, k0s);
      for (const [command, override] of overrides) {
        if (command !== "*" && !startsWithWords(call, command)) continue;
        const output = typeof override === "function" ? await override(call, run) : override;
        if (output !== undefined) return output;
      }
      return run();
    },
  };
  fakesByProgram.set(k0s.program, k0s);
  return k0s;
}

/** Returns the fake k0s that a fixture has installed on the host. */
export function k0sOf(host: FakeHost): FakeK0s {
  const program = host.programs.get("k0s");
  const k0s = program && fakesByProgram.get(program);
  if (k0s === undefined) throw new Error("the host has no fake k0s");
  return k0s;
}
