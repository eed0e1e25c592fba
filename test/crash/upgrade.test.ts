// budget: 300 s
/**
 * An upgrade dies at every call that it makes of the machine: power goes, the process alone ends, or the call fails. The node
 * is then on the new release and has marked it good, or on the old one as it was; and it takes the upgrade afterwards.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import type { Release } from "../../lib/bundle/model.ts";
import { readTrial } from "../../supervisor/upgrade/records.ts";
import type { Fate } from "../support/fake-call.ts";
import { DATASTORE, NEXT_MINOR, OLD, TwoSlots, type TwoSlotsOptions } from "../support/two-slots.ts";

setDefaultTimeout(250_000);

interface Story extends TwoSlotsOptions {
  readonly release: Release;
  /** The new release fails gate B, and deaths begin with the boot after it. */
  readonly goesBack?: true;
  /** Deaths begin only then: another story has those before. */
  readonly from?: "trial";
}

interface Death {
  readonly call: number;
  readonly fate: Fate;
  readonly dies: TwoSlots["dies"];
}

const CHANGES =
  /^(files\.(write|remove|rename|symlink)|systemd\.(?!status|journal)|exec (dd|rauc inst|cp|sync|systemctl|pwrite))/;
const CLAIM = { operatorCA: "pem", fingerprint: "SHA256:ca", atMs: 1, by: "enroll" } as const;
const requester = { kind: "local" } as const;

/** `onCall` is given the number of each call that may die. */
async function tell(story: Story, onCall: (node: TwoSlots, call: number) => void): Promise<TwoSlots> {
  const node = new TwoSlots({ leastSleepMs: 60_000, ...story });
  node.state.claim.record(CLAIM);
  let calls = 0;
  let isAudited = false;
  node.ails = (release) => {
    if (release !== OLD && !isAudited)
      node.state.audit.add({ atMs: 1, requester, route: "on trial", status: 200, outcome: "done" });
    isAudited ||= release !== OLD;
    return { apiRestarts: story.goesBack === true && release !== OLD && node.isK0sUp() ? 5 : 0 };
  };
  const count = (): void => {
    if (node.boots >= (story.goesBack === true ? 3 : story.from === "trial" ? 2 : 1)) onCall(node, (calls += 1));
  };
  node.onCall = count;
  const refusal = await node.stage(story.release, { kubernetes: true });
  if (refusal === undefined) await node.start();
  node.onCall = undefined;
  node.ails = () => ({});
  if (isAudited && node.state.audit.last().length !== 1) node.violations.push("the audit was rewound");
  return node;
}

/** Most calls only look: deaths that leave the same are tried once, and so is a failure of the same look. */
async function deathsOf(story: Story): Promise<readonly Death[]> {
  const seen: { readonly at: number; readonly written: unknown; readonly isOld: boolean }[] = [];
  const { host } = await tell(story, (node) => {
    seen.push({
      at: node.host.calls.length,
      isOld: node.running === OLD,
      written: node.database.prepare("SELECT total_changes()").pluck().get(),
    });
  });
  const failed = new Set<string>();
  return seen.flatMap(({ at, written, isOld }, index): Death[] => {
    const [name = "", call] = [host.calls[at], index + 1];
    const fates: Fate[] = [
      ...(written === seen[index - 1]?.written ? [] : ["before" as const]),
      ...(/^exec (dd|rauc inst)/.test(name) ? ["during" as const] : []),
      ...(CHANGES.test(name) ? ["after" as const] : []),
    ];
    // The end of the trial's process restarts the machine too.
    const ways = isOld ? (["power", "process"] as const) : (["power"] as const);
    const deaths = fates.flatMap((fate) => ways.map((dies) => ({ call, fate, dies })));
    const isNew = failed.size < failed.add(`${name} ${String(written)}`).size;
    return isNew ? [...deaths, { call, fate: "fails", dies: "process" }] : deaths;
  });
}

const shapeOf = (node: TwoSlots) => {
  const { rendered, renderVersion, k0sVersion, inputHash } = node.state.baseline.get() ?? {};
  const baseline =
    node.running === OLD ? node.state.baseline.get() : { rendered, renderVersion, k0sVersion, inputHash };
  return { files: node.files(), baseline: JSON.stringify(baseline), datastore: node.host.text(DATASTORE) };
};

type Shapes = ReadonlyMap<string, ReturnType<typeof shapeOf>>;

function problemsOf(node: TwoSlots, shapes: Shapes): readonly string[] {
  const { state, running, disks } = node;
  const [env, last] = [node.env(), state.operations.list().find(({ kind }) => kind === "upgrade")];
  const gateA = last?.steps.find(({ id }) => id === "upgrade:gate-a");
  const wanted = {
    "it is not as its release makes it": Bun.deepEquals(shapeOf(node), shapes.get(running.digest)),
    "the slot that runs is not the one that boots": env.good === disks.booted && env.try === undefined,
    "the boot menu offers a release that was never good": running !== OLD || env.state.B !== "good",
    "k0s does not run": node.isK0sUp(),
    "k0s started on files of another release": node.k0sStarts.every(
      ({ release, files }) => files === shapes.get(release.digest)?.files,
    ),
    "k0s started before gate A": node.k0sStarts.every(({ release }) => release === OLD) || gateA?.state === "done",
    "it stays busy": state.operations.running() === undefined && readTrial(state) === undefined,
    "the operation says something else":
      (running !== OLD) === (last?.phase === "succeeded" || /has to stay, although/.test(last?.failureReason ?? "")),
    "a copy of the datastore is left":
      running !== OLD || !node.host.paths("/var/lib/k0s/db.").some((path) => !path.includes("failed-trial")),
    "the claim is gone": state.claim.get()?.fingerprint === CLAIM.fingerprint,
  };
  return [...node.violations, ...Object.entries(wanted).flatMap(([problem, isFine]) => (isFine ? [] : [problem]))];
}

/** Ending an operation twice, and booting a slot that is not whole, throw. */
async function survey(story: Story): Promise<{ readonly flaws: readonly string[]; readonly ends: readonly string[] }> {
  const { flaw, ...sound } = story;
  const [before, after] = [new TwoSlots(sound), new TwoSlots(sound)];
  await after.upgrade(story.release);
  const shapes: Shapes = new Map([before, after].map((node) => [node.running.digest, shapeOf(node)]));
  expect(shapeOf(after).files).not.toBe(shapeOf(before).files);
  const [flaws, ends] = [[] as string[], new Set<string>()];
  const retried = new Set<string>();
  for (const { call, fate, dies } of await deathsOf(sound)) {
    let name = "";
    const node = await tell(story, (dying, at) => {
      if (at !== call) return;
      const { host } = Object.assign(dying, { dies });
      queueMicrotask(() => (name = host.calls.at(-1) ?? ""));
      if (fate === "fails") host.failAt(1);
      else host.dieAt(1, fate);
    });
    const problems = [...problemsOf(node, shapes)];
    ends.add(`${node.last()?.kind} ${node.last()?.phase}`);
    // Once from each state that an upgrade can begin in.
    const left = JSON.stringify([
      node.env(),
      node.disks.slots,
      node.host.paths("/var/").length,
      node.state.meta.get("releases")?.replaceAll(/"(reason|atMs)":("[^"]*"|\d+)/g, ""),
    ]);
    if (problems.length === 0 && node.running === OLD && retried.size < retried.add(left).size) {
      await node.upgrade(story.release, { kubernetes: true, retryFailed: true });
      problems.push(...problemsOf(node, shapes), ...(node.running === OLD ? ["the next upgrade fails"] : []));
    }
    if (problems.length > 0) flaws.push(`${dies} ${fate} at ${call}, ${name}: ${problems.join("; ")}`);
    if (flaws.length > 0 && flaw !== undefined) break;
  }
  return { flaws, ends: [...ends].toSorted() };
}

test("from the offer to marked good, with SQLite and the next minor version of k0s", async () => {
  const { flaws, ends } = await survey({ release: NEXT_MINOR });
  expect(flaws).toEqual([]);
  expect(ends).toEqual(
    expect.arrayContaining(["stage failed", "upgrade failed", "upgrade rolled-back", "upgrade succeeded"]),
  );
});

test("with etcd, which is marked good before the newer k0s starts", async () => {
  expect((await survey({ kind: "etcd", release: NEXT_MINOR, from: "trial" })).flaws).toEqual([]);
});

test("on the way back", async () => {
  expect(await survey({ release: NEXT_MINOR, goesBack: true })).toEqual({ flaws: [], ends: ["upgrade rolled-back"] });
});

test.each([
  ["k0s ignores its hold", "k0s 1.36 meets a datastore of 37"],
  ["GRUB keeps the trial", "it restarts without end"],
] as const)("the control: where %s, that is found", async (flaw, problem) => {
  expect((await survey({ release: NEXT_MINOR, goesBack: true, flaw })).flaws.join()).toContain(problem);
});
