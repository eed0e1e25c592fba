import { describe, expect, test } from "bun:test";
import type { Document } from "../../config/document.ts";
import { createInMemoryState } from "../../state/open.ts";
import { makeDocument } from "../../test/support/document-fixture.ts";
import { readCniHandoverStatus } from "./handover-status.ts";

const document = (mode: "automatic" | "manual" | "disabled" | undefined): Document => ({
  ...makeDocument(),
  network: {
    ...makeDocument().network,
    ...(mode === undefined ? {} : { handover: { mode, stack: "cni", application: { name: "a", namespace: "b" } } }),
  },
});

describe("handover status", () => {
  test("is omitted when there is no handover", () => {
    const state = createInMemoryState();
    expect(readCniHandoverStatus(state, document(undefined))).toBeUndefined();
    expect(readCniHandoverStatus(state, undefined)).toBeUndefined();
  });

  test("gives the reason while pending, and warns that each k0s start reapplies the bootstrap manifest", () => {
    const state = createInMemoryState();
    state.handover.set({ status: "False", reason: "WaitingForArgoCD", message: "no Argo CD yet", atMs: 0 });
    const report = readCniHandoverStatus(state, document("automatic"));
    expect(report).toMatchObject({ status: "False", since: "1970-01-01T00:00:00.000Z", message: "no Argo CD yet" });
    expect(report?.warning).toBe(
      "each time k0s starts, it reapplies the bootstrap manifest cni and overwrites changes made by GitOps",
    );
    expect(readCniHandoverStatus(state, document("disabled"))?.warning).toBeUndefined();
  });

  test("gives the location of the files when done, even after the document drops the handover", () => {
    const state = createInMemoryState();
    state.handover.finish({ stack: "cni", keptAt: "/kept/cni", atMs: 0 });
    for (const mode of ["automatic", undefined] as const) {
      const report = readCniHandoverStatus(state, document(mode));
      expect(report).toMatchObject({ status: "True", reason: "HandedOver", stack: "cni", keptAt: "/kept/cni" });
      expect(report?.warning).toBeUndefined();
    }
  });
});
