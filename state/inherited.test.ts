import { expect, test } from "bun:test";
import { createFirstBootMachine } from "../test/support/first-boot.ts";
import { recordBaseline } from "../test/support/in-service.ts";

const [PLAIN, AUDITED] = ["role: single\n", "role: single\nkubernetes: {audit: true}\n"];

/** An earlier release records a baseline, and leaves the record of the inherited settings as it is. */
function createNode() {
  const { state } = createFirstBootMachine(undefined);
  function applyWithEarlierRelease(text: string): void {
    const record = state.meta.get("inherited-settings");
    recordBaseline(state, text);
    if (record === undefined) state.meta.remove("inherited-settings");
    else state.meta.set("inherited-settings", record);
  }
  return { state, applyWithEarlierRelease, audit: () => state.baseline.inherited()["kubernetes.audit"] };
}

test("a node that this release has installed inherits nothing", () => {
  const { state } = createNode();
  recordBaseline(state, PLAIN);
  expect(state.baseline.inherited()).toEqual({});
});

test("an upgraded node keeps an old default through its applies, until a document changes it", () => {
  const { state, applyWithEarlierRelease, audit } = createNode();
  applyWithEarlierRelease(PLAIN);
  const seen = [`${PLAIN}node: {labels: {a: b}}\n`, AUDITED, PLAIN].map(
    (text) => (recordBaseline(state, text), audit()),
  );
  expect(seen).toEqual([false, undefined, undefined]);
});

test("a node inherits again what an earlier release has turned off after a rollback", () => {
  const { state, applyWithEarlierRelease, audit } = createNode();
  recordBaseline(state, AUDITED);
  applyWithEarlierRelease(PLAIN);
  expect(audit()).toBe(false);
});
