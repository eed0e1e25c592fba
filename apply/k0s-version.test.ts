/** `kubernetes.version` on a node whose image changes. */
import { afterEach, expect, test } from "bun:test";
import { RELEASE_FILE } from "../lib/bundle/model.ts";
import { beginRun } from "../state/runner.ts";
import { configReader } from "../supervisor/status/config-status.ts";
import { gateService, removeServices } from "../test/support/gate-service.ts";
import { indexOf, listed } from "../test/support/releases.ts";
import { followK0s } from "./rerender/follow-k0s.ts";
import { serveApply } from "./service/serve.ts";

afterEach(removeServices);

/** The fake's k0s is `NEW`. */
const [OLD, NEW, NEXT] = ["v1.36.1+k0s.0", "v1.36.3+k0s.2", "v1.36.4+k0s.1"];
const pinning = (version?: string): string =>
  `role: single\nnode: {name: n1}\n${version === undefined ? "" : `kubernetes: {version: ${version}}\n`}`;

/** Installed with `OLD`, which its document names, and now booted into another image. */
function upgraded() {
  const { dependencies, fake } = gateService(pinning(OLD));
  const { state } = dependencies;
  const baseline = state.baseline.get();
  if (baseline === undefined) throw new Error("no baseline");
  state.baseline.set({ ...baseline, k0sVersion: OLD });
  const world = { host: fake, state, paths: dependencies.paths };
  const facts = { hostname: "n1", k0sVersion: NEW, arrays: [], mounts: [], links: [] };
  return {
    state,
    fake,
    start(k0sVersion = NEW): Promise<void> {
      fake.put(RELEASE_FILE, JSON.stringify(listed("1.1.0", { k0sVersion })));
      return followK0s(dependencies);
    },
    reasons: async () => (await configReader(world)(facts)).reasons.map(({ code }) => code),
    apply: (text: string) =>
      serveApply(dependencies, { text, requester: { kind: "local" }, ownPatch: false, isDryRun: false }),
  };
}

test("another k0s with the same renderer stayed pending for ever", async () => {
  const node = upgraded();
  const before = node.state.baseline.get()?.inputHash;
  expect(await node.reasons()).toEqual(["k0s-version"]);
  await node.start();
  await node.start();
  expect(await node.reasons()).toEqual([]);
  expect(node.state.baseline.get()?.inputHash).not.toBe(before);
  expect(node.state.events.last().map(({ kind }) => kind)).toEqual(["k0s-changed"]);
});

test("a boot with the k0s of the last one does not start that program", async () => {
  const node = upgraded();
  await node.start(`${OLD}-sim`);
  expect(node.fake.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
});

test("an older minor version is not recorded, and neither is the k0s of a release on trial", async () => {
  const node = upgraded();
  await node.start("v1.35.8+k0s.1");
  beginRun({ host: node.fake, state: node.state, version: "1" }, "upgrade", { kind: "local" });
  await node.start();
  expect(node.state.baseline.get()?.k0sVersion).toBe(OLD);
});

test("the document that the upgrade left behind is still taken, with a warning", async () => {
  const node = upgraded();
  await node.start();
  const warnings = [{ code: "k0s-version", hint: expect.stringContaining(`write ${NEW}`) }];
  expect(await node.apply(pinning(OLD))).toMatchObject({ answer: { status: "unchanged", warnings } });
});

test.each([[NEW], [undefined]])(
  "a document that follows the upgrade (%s) is recorded, and restarts nothing",
  async (to) => {
    const node = upgraded();
    await node.start();
    const fields = [{ path: "kubernetes.version", class: "spent" }];
    expect(await node.apply(pinning(to))).toMatchObject({ answer: { fields, restarted: [], warnings: [] } });
    expect(node.state.baseline.get()?.document.text).toBe(pinning(to));
  },
);

test.each([
  [undefined, `k0s comes with the image: cctl upgrade to a release that has ${NEXT}`],
  [
    [listed("1.1.0")],
    `k0s comes with the image, and no newer release in the index of 1970-01-01T00:00:00.000Z has ${NEXT}`,
  ],
  [[listed("1.2.0", { k0sVersion: NEXT }), listed("1.1.0")], `${NEXT} comes with release 1.2.0: cctl upgrade to it`],
])("another version is refused with the way to it, which is no reset (%#)", async (releases, hint) => {
  const node = upgraded();
  await node.start();
  if (releases !== undefined) {
    const index = indexOf(releases, 0);
    node.state.meta.set("index", JSON.stringify({ ...index, source: "https://r.example/", fetchedAt: index.issuedAt }));
  }
  const refused = JSON.stringify(await node.apply(pinning(NEXT)));
  expect(JSON.parse(refused)).toMatchObject({ kind: "refused", status: 409 });
  expect(refused).toContain(`"hint":"${hint}"`);
  expect(refused).not.toContain("reset");
});
