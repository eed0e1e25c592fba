import { expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { makeDocument } from "../test/support/document-fixture.ts";
import { buildClusterConfig } from "./cluster-config.ts";
import { renderPodMtuDropIn } from "./pod-network.ts";

const overlay = { name: "wg0", address: ["10.9.0.1/24"], nodeAddress: true, generateKey: true, peers: [] };

test.each([
  [1380, false, 1360],
  [1420, true, 1372],
  [1280, true, 1280],
])("on an overlay with MTU %d (dual stack: %p), pods get %d", (overlayMtu, enabled, mtu) => {
  const k0s = { patch: { spec: { network: { dualStack: { enabled } } } } };
  const document = makeDocument({ role: "controller", wireguard: [{ ...overlay, mtu: overlayMtu }], k0s });
  expect(buildClusterConfig(document, {})).toMatchObject({
    spec: { network: { kuberouter: { autoMTU: false, mtu } } },
  });
});

test.each([
  [1420, 1400],
  [1300, 1300],
])("an existing node's pod MTU of %d is %d when k0s starts", (before, after) => {
  const [dropIn] = renderPodMtuDropIn(makeDocument({ role: "worker", wireguard: [overlay] }));
  const directory = mkdtempSync(join(tmpdir(), "corium-cni-"));
  const path = join(directory, "10-kuberouter.conflist");
  const config = (mtu: number): string => JSON.stringify({ plugins: [{ mtu, name: "kubernetes", type: "bridge" }] });
  try {
    writeFileSync(path, config(before));
    Bun.spawnSync(["sh", "-c", dropIn?.content.match(/-c '(.*)'/)?.[1]?.replaceAll("/etc/cni/net.d", directory) ?? ""]);
    expect(readFileSync(path, "utf8")).toBe(config(after));
  } finally {
    rmSync(directory, { recursive: true });
  }
});
