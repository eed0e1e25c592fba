import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createRealExec } from "../../lib/host/exec.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { fakeKube } from "../../test/support/fake-k0s/kube.ts";
import { drainNode, readClusterNodes } from "./drain.ts";

test("draining a powered-off node suggests deleting it instead of blaming budgets", async () => {
  const kube = fakeKube("w1", "w2");
  kube.nodes.set("w2", { isReady: false, annotations: {} });
  kube.pods = [{ namespace: "shop", name: "web-1", node: "w2", labels: { app: "web" } }];
  kube.budgets = [{ namespace: "shop", name: "web", selector: { matchLabels: { app: "web" } }, allowed: 0 }];
  const reports: string[] = [];
  const host = fakeHost({ programs: { k0s: fakeK0s({ isAlwaysUp: true, kube }).program } });
  const drained = await drainNode({ host, report: (message) => void reports.push(message) }, "w2", 60_000);
  expect(reports[0]).toContain("the kubelet of w2 is not ready");
  expect(drained).toMatchObject({
    error: { code: "drain-blocked", hint: expect.stringContaining("`kubectl delete node w2`") },
  });
});

test("reads a list of five hundred nodes without truncating it", async () => {
  const directory = mkdtempSync(join(tmpdir(), "corium-nodes-"));
  const file = join(directory, "nodes.json");
  const images = Array.from({ length: 50 }, (_, index) => ({
    names: [
      `registry.example.com/team/image-${index}@sha256:${"0".repeat(64)}`,
      `registry.example.com/team/image-${index}:v1`,
    ],
    sizeBytes: 100_000_000,
  }));
  const node = (_: unknown, index: number): object => ({
    kind: "Node",
    metadata: { name: `n${index}` },
    status: { images },
  });
  writeFileSync(file, JSON.stringify({ kind: "List", items: Array.from({ length: 500 }, node) }, undefined, 4));
  try {
    const exec = createRealExec();
    const host = {
      ...fakeHost({}),
      exec: (request: Parameters<typeof exec>[0]) => exec({ ...request, argv: ["cat", file] }),
    };
    const nodes = await readClusterNodes(host);
    expect(nodes.ok && nodes.value.length).toBe(500);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});
