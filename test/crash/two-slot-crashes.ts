/** Lists and injects the crashes that a machine with two slots can suffer during an operation. */
import type { InjectedFault } from "../support/fake-call.ts";
import type { TwoSlotMachine } from "../support/two-slots.ts";

/** Runs a scenario on a new machine. `onCall` receives the number of each call at which a crash may be injected. */
export type ScenarioRunner = (onCall: (node: TwoSlotMachine, call: number) => void) => Promise<TwoSlotMachine>;

interface Crash {
  readonly call: number;
  readonly fate: InjectedFault;
  readonly dies: TwoSlotMachine["dies"];
}

const MUTATING_CALLS =
  /^(files\.(write|remove|rename|symlink)|systemd\.(?!status|journal)|exec (dd|rauc inst|mkfs|cp|sync|systemctl|pwrite))/;

/**
 * Lists the crashes to test. Most calls only read, so crashes that leave the same state are tested once, and so is a
 * failure of the same read.
 */
export async function listCrashes(
  run: ScenarioRunner,
  isOldSlotBooted: (node: TwoSlotMachine) => boolean,
): Promise<readonly Crash[]> {
  const seen: { readonly at: number; readonly written: unknown; readonly isOld: boolean }[] = [];
  const { host } = await run((node) => {
    seen.push({
      at: node.host.calls.length,
      isOld: isOldSlotBooted(node),
      written: node.database.prepare("SELECT total_changes()").pluck().get(),
    });
  });
  const failed = new Set<string>();
  return seen.flatMap(({ at, written, isOld }, index): Crash[] => {
    const [name = "", call] = [host.calls[at], index + 1];
    const fates: InjectedFault[] = [
      ...(written === seen[index - 1]?.written ? [] : ["before" as const]),
      ...(/^exec (dd|rauc inst)/.test(name) ? ["during" as const] : []),
      ...(MUTATING_CALLS.test(name) ? ["after" as const] : []),
    ];
    // A crash of the trial process reboots the machine, so it is the same as a power loss.
    const crashKinds = isOld ? (["power", "process"] as const) : (["power"] as const);
    const crashes = fates.flatMap((fate) => crashKinds.map((dies) => ({ call, fate, dies })));
    const isNew = failed.size < failed.add(`${name} ${String(written)}`).size;
    return isNew ? [...crashes, { call, fate: "fails", dies: "process" }] : crashes;
  });
}

/** Runs the scenario with one crash, and returns the machine and the name of the call that crashed. */
export async function injectCrash(
  run: ScenarioRunner,
  { call, fate, dies }: Crash,
): Promise<{ readonly node: TwoSlotMachine; readonly name: string }> {
  let name = "";
  const node = await run((dying, at) => {
    if (at !== call) return;
    const { host } = Object.assign(dying, { dies });
    queueMicrotask(() => (name = host.calls.at(-1) ?? ""));
    if (fate === "fails") host.failAt(1);
    else host.dieAt(1, fate);
  });
  return { node, name };
}
