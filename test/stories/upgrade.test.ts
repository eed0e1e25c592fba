/** Tests upgrading and rolling back a single node. */
import { afterAll, afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";
import {
  createTempBundleDirectory,
  type FakeSlots,
  installFakeSlots,
  NEW_STORY_RELEASE,
  OLD_STORY_RELEASE,
} from "./story-upgrades.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const bundles = createTempBundleDirectory();
const file = bundles.write(NEW_STORY_RELEASE);
afterAll(() => bundles[Symbol.dispose]());

let node: StoryNode;
let slots: FakeSlots;
let operator: FakeHost;

async function cctl(line: string, options: CctlRunOptions = {}): Promise<CctlResult> {
  const result = await runCctl(operator, line.replace("FILE", file).split(" "), options);
  const short = (text: string): string => text.replaceAll(` (${node.address})`, "");
  return { ...result, out: short(result.out), err: short(result.err) };
}

beforeEach(async () => {
  operator = fakeHost({ nowMs: Date.now() });
  node = await startStoryNode();
  slots = installFakeSlots(node);
  await cctl("pki init");
  await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name n1`);
  node.bootstrap("role: single\nnode: { name: n1 }\n");
});
afterEach(() => node.close());

test("uploads, shows the plan, prompts and follows until the release is marked good, and a rerun does nothing", async () => {
  const result = await cctl("upgrade n1 FILE", { answers: ["y"] });
  expect(result.out).toBe(`n1: sent 600000 of 600000 bytes (585.9 KiB, 100 %)
plan for n1
  cluster corium
  release 1.0.0 (aaaaaaaa) → 1.1.0 (bbbbbbbb)
  k0s v1.36.3+k0s.2, unchanged
  the node reboots
n1: 1.1.0 (bbbbbbbb) is staged
n1: rebooting into 1.1.0 (bbbbbbbb)
n1: running 1.1.0 (bbbbbbbb), marked good
`);
  expect(result.err).toContain("Upgrade n1? [y/N] y\n");
  expect([result.status, slots.is.running]).toEqual([0, NEW_STORY_RELEASE]);
  const again = await cctl("upgrade n1 FILE");
  expect(again.out).toBe("n1: sent 0 of 600000 bytes (0 B, 0 %)\nn1: already runs this release, nothing to do\n");
  expect(again.status).toBe(0);

  expect((await cctl("rollback n1 --yes")).out).toEndWith("n1: running 1.0.0 (aaaaaaaa), marked good\n");
});

test("writes no slot in a dry run, if declined, or without a terminal", async () => {
  const dry = await cctl(
    `upgrade n1 ${bundles.write({ ...NEW_STORY_RELEASE, version: "2.0.0", k0sVersion: "v1.37.0+k0s.0" })} --dry-run`,
  );
  expect(dry.out).toContain("k0s v1.36.3+k0s.2 → v1.37.0+k0s.0, a minor version change\n");
  expect(dry.out).toContain("cannot be rolled back: the datastore\n");
  const others = [await cctl("upgrade n1 FILE", { answers: ["n"] }), await cctl("upgrade n1 FILE")];
  expect([dry, ...others].map(({ status }) => status)).toEqual([0, 1, 1]);
  expect(slots.is).toEqual({ architecture: "amd64", running: OLD_STORY_RELEASE, failed: [], snapshots: [] });
});

test("an operator can stage a release, and an admin can start it later", async () => {
  await cctl("pki issue --to /bob --name bob --role operator");
  expect((await cctl("--dir /bob upgrade n1 FILE --stage-only --yes")).status).toBe(0);
  expect((await cctl("upgrade --status n1")).out).toBe(`node         n1
running      1.0.0 (aaaaaaaa), k0s v1.36.3+k0s.2
target       1.1.0 (bbbbbbbb), k0s v1.36.3+k0s.2, staged
`);
  expect((await cctl("--dir /bob upgrade n1 --yes")).status).toBe(4);
  expect((await cctl("upgrade n1 --yes --settle 5m")).status).toBe(0);
  expect(slots.is.running).toEqual(NEW_STORY_RELEASE);
});

test("reports why a node rolled back, and retries that release only with --retry-failed", async () => {
  slots.onTrial = () => "k0s did not answer";
  const result = await cctl("upgrade n1 FILE --yes -o json");
  expect(result.err).toMatch(
    /\nn1: rebooting into .*\ncctl: n1 rolled back to 1.0.0 \(aaaaaaaa\): .*k0s did not answer\n {2}hint: .* cctl logs n1 --unit corium-trial\n$/,
  );
  expect(result.err.match(/rolled back/g)).toHaveLength(1);
  expect(JSON.parse(result.out)).toMatchObject([{ outcome: "back", plan: { to: NEW_STORY_RELEASE } }]);
  expect(result.status).toBe(1);
  slots.onTrial = () => undefined;
  expect((await cctl("upgrade n1 FILE --yes")).err).toContain("--retry-failed");
  expect((await cctl("upgrade n1 FILE --yes --retry-failed")).status).toBe(0);
});

test("the node downloads a URL itself, and a second run has nothing to do", async () => {
  const line = "upgrade n1 https://releases.example.com/new.raucb --yes";
  expect((await cctl(line)).out).toEndWith("marked good\n");
  const again = await cctl(line);
  expect([again.status, again.out]).toEqual([0, expect.stringContaining("nothing to do")]);
});

test("after Ctrl-C the node continues, a rollback is refused meanwhile, and upgrade resumes following", async () => {
  const interrupt = new AbortController();
  const booted = Promise.withResolvers<undefined>();
  slots.onTrial = () => (interrupt.abort(), booted.promise);
  const interrupted = await cctl("upgrade n1 FILE --yes", { signal: interrupt.signal });
  expect([interrupted.status, interrupted.err]).toEqual([130, expect.stringContaining("operation, it continues")]);
  expect((await cctl("upgrade --status n1")).out).toMatch(/on trial\noperation +upgrade, waiting for k0s to respond/);
  expect((await cctl("rollback n1 --yes")).status).toBe(1);

  const sleep = operator.clock.sleep.bind(operator.clock);
  Object.assign(operator.clock, { sleep: (ms: number) => (booted.resolve(undefined), sleep(ms)) });
  const again = await cctl("upgrade n1");
  expect([again.status, again.out]).toEqual([0, expect.stringContaining("is in progress; waiting for it to finish")]);
  expect(slots.is.running).toEqual(NEW_STORY_RELEASE);
});

test.each([
  ["upgrade FILE", 2, "one or more nodes, followed by at most one bundle"],
  ["upgrade FILE n1", 2, "one or more nodes, followed by at most one bundle"],
  ["upgrade n1 n1 FILE", 2, "listed twice"],
  ["upgrade n1 --stage-only", 2, "--stage-only requires a bundle"],
  ["upgrade n1 FILE --settle soon", 2, "'soon': expected a duration"],
  ["upgrade n1 FILE --settle 5s", 2, "from 60s to 24h"],
  ["upgrade --status n1 FILE", 2, "not a bundle"],
  ["upgrade n1 /dev/null", 1, "the file is empty"],
  ["upgrade n1 FILE.gone", 1, "failed to read the bundle"],
  ["upgrade n1 FILE --via n1", 1, "is not a cluster controller"],
])("%s is refused", async (line, status, message) => {
  const result = await cctl(`${line} --yes`);
  expect([result.status, result.err]).toEqual([status, expect.stringContaining(message)]);
  expect(slots.is.target).toBeUndefined();
});

test("--kernel-args asks before it reboots, reports a rollback, and does nothing once the arguments are in effect", async () => {
  slots.is = { ...slots.is, kernelArgs: { running: ["nomodeset"], pending: ["nomodeset", "pcie_aspm=off"] } };
  const declined = await cctl("upgrade n1 --kernel-args", { answers: ["n"] });
  expect(declined.out).toContain("  release 1.0.0 (aaaaaaaa), unchanged\n");
  expect(declined.err).toContain("Change the kernel arguments of n1? [y/N] n\n");
  expect(slots.is.kernelArgs?.running).toEqual(["nomodeset"]);

  slots.onTrial = () => "there is no default route";
  const failed = await cctl("upgrade n1 --kernel-args --yes");
  expect([failed.status, failed.err]).toEqual([
    1,
    expect.stringContaining("rolled back to its previous kernel arguments"),
  ]);
  expect((await cctl("upgrade n1 --status")).out).toContain(
    "not in effect: rolled back at 2026-01-31T12:00:00Z: there is no default route",
  );

  slots.onTrial = () => undefined;
  expect((await cctl("upgrade n1 --kernel-args --yes")).out).toEndWith(
    "with the changed kernel arguments, marked good\n",
  );
  expect((await cctl("upgrade n1 --kernel-args")).out).toBe(
    "n1: already runs with the kernel arguments of its document, nothing to do\n",
  );
  expect((await cctl("upgrade n1 FILE --kernel-args")).status).toBe(2);
});
