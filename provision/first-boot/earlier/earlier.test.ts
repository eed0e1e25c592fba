/**
 * Tests the removal of files that a previous document wrote, when the document is corrected before the first boot
 * completes.
 */
import { describe, expect, test } from "bun:test";
import type { Document } from "../../../config/document.ts";
import { parseDocument } from "../../../config/load.ts";
import { ok } from "../../../lib/core/result.ts";
import type { StepContext } from "../../../lib/core/step.ts";
import { CRYPTTAB_PATH } from "../../../luks/render.ts";
import { type FakeHost, fakeHost } from "../../../test/support/fake-host.ts";
import type { RemoveStaleConfigStep } from "../model.ts";
import { renderNodeConfig } from "../../../render/node-config.ts";
import { staleConfigCleanupExecutor, findStaleConfigArtifacts } from "./remove.ts";
import { listStaleConfigCandidates, planStaleConfigCleanup } from "./plan.ts";

const KEY = "kHh0kIqXyPxSSJlCFdAM7oN4kLFy0A1Cz3sAgD5gB0w=";
const facts = { hostname: "n1", machineId: "0123456789abcdef0123456789abcdef", addresses: {} };
const documentOf = (text: string): Document => {
  const { document, findings } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
};
const overlay = (name: string): string => `wireguard:
  - name: ${name}
    address: 10.9.0.1/24
    privateKey: "${KEY}"
    peers: [{ publicKey: "${KEY}", allowedIPs: [10.9.0.2/32] }]
`;
const stack = (name: string): string => `manifests:
  - name: ${name}
    files: [{ name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}" }]
`;
const base = "role: single\nnode: { name: n1 }\n";

/** Creates a fake host that has every file this document renders. */
function hostConfiguredWith(text: string): FakeHost {
  const host = fakeHost({ programs: { networkctl: () => "" } });
  for (const { path, content, mode } of renderNodeConfig({ ...facts, document: documentOf(text) }).files)
    host.put(path, content, { mode });
  return host;
}

interface CleanupPlan {
  readonly step: RemoveStaleConfigStep | undefined;
  readonly warnings: readonly string[];
  readonly context: StepContext;
}

async function planCorrection(
  host: FakeHost,
  before: string,
  after: string,
  hasK0sRecord = false,
): Promise<CleanupPlan> {
  const candidates = listStaleConfigCandidates([documentOf(before)], { ...facts, document: documentOf(after) });
  const { steps, findings } = planStaleConfigCleanup(await findStaleConfigArtifacts(host, candidates), hasK0sRecord);
  const context = { host, secrets: new Map(), report: () => undefined } as unknown as StepContext;
  return { step: steps[0], warnings: findings.map(({ message }) => message), context };
}

async function executeCleanup({ step, context }: CleanupPlan): Promise<void> {
  if (step === undefined) throw new Error("nothing to do");
  expect(await staleConfigCleanupExecutor.check(step, context)).toEqual(ok("todo"));
  expect(await staleConfigCleanupExecutor.run(step, context)).toEqual(ok(undefined));
  expect(await staleConfigCleanupExecutor.check(step, context)).toEqual(ok("done"));
}

describe("correcting the document during the first boot", () => {
  test("removes a renamed overlay, so that k0s does not wait for the old one", async () => {
    const host = hostConfiguredWith(base + overlay("wg0"));
    const dropIn = "/etc/systemd/system/k0scontroller.service.d/50-corium-overlay-wg0.conf";
    expect(host.text(dropIn)).toContain("Requires=corium-overlay@wg0.service");
    const planned = await planCorrection(host, base + overlay("wg0"), base + overlay("wg1"));
    await executeCleanup(planned);
    const removedPaths = [
      dropIn,
      "/etc/systemd/network/50-corium-wg0.netdev",
      "/etc/systemd/network/50-corium-wg0.network",
      "/etc/systemd/network/corium-keys/wg0.key",
    ];
    expect(removedPaths.map((path) => host.text(path))).toEqual(removedPaths.map(() => undefined));
    expect(host.text("/etc/hostname")).toBe("n1\n");
    expect(planned.step?.title).not.toContain(KEY);
    expect(host.calls.filter((call) => call.includes("networkctl"))).toEqual([
      expect.stringContaining("networkctl delete wg0"),
      expect.stringContaining("networkctl reload"),
    ]);
  });

  test("removes nothing if the document is unchanged", async () => {
    const text = base + overlay("wg0") + stack("site");
    expect((await planCorrection(hostConfiguredWith(text), text, text)).step).toBeUndefined();
  });

  test("keeps an overlay key that the node generated", async () => {
    const withGeneratedKey = (base + overlay("wg0")).replace(`privateKey: "${KEY}"`, "generateKey: true");
    const host = hostConfiguredWith(withGeneratedKey);
    host.put("/etc/systemd/network/corium-keys/wg0.key", "made here\n");
    expect((await planCorrection(host, base + overlay("wg0"), withGeneratedKey)).step).toBeUndefined();
  });

  test("removes a dropped manifest stack, so that k0s does not apply it", async () => {
    const host = hostConfiguredWith(base + stack("old"));
    await executeCleanup(await planCorrection(host, base + stack("old"), base + stack("new")));
    expect(host.text("/var/lib/k0s/manifests/old/a.yaml")).toBeUndefined();
  });

  test("keeps a dropped stack with a warning if k0s has already started with it", async () => {
    const host = hostConfiguredWith(base + stack("old"));
    const { step, warnings } = await planCorrection(host, base + stack("old"), base + stack("new"), true);
    expect([step, warnings]).toEqual([
      undefined,
      ["manifest stack 'old' is no longer in the document, but is kept because k0s was already started with it"],
    ]);
  });

  test("stops and removes the upgrade timer if automatic upgrades are dropped", async () => {
    const before = `${base}upgrades: { automatic: download, source: { url: https://localhost/corium }, schedule: "Sun 03:00" }\n`;
    const host = hostConfiguredWith(before);
    const planned = await planCorrection(host, before, base);
    expect(planned.step?.timers).toEqual(["corium-upgrade.timer"]);
    await executeCleanup(planned);
    expect(host.text("/etc/systemd/system/corium-upgrade.timer")).toBeUndefined();
  });

  test("removes the crypttab line of a dropped volume and no other line", async () => {
    const volume = (name: string): string => `  - { name: ${name}, device: /dev/disk/by-id/${name}, unlock: tpm2 }\n`;
    const before = `${base}luks:\n${volume("vault")}${volume("safe")}`;
    const host = hostConfiguredWith(before);
    host.put(CRYPTTAB_PATH, `other UUID=1 none luks\n${host.text(CRYPTTAB_PATH) ?? ""}`);
    await executeCleanup(await planCorrection(host, before, `${base}luks:\n${volume("safe")}`));
    expect(host.text(CRYPTTAB_PATH)).toMatch(
      /^other UUID=1 none luks\n# corium: .*\n\S*safe UUID=\S+ .*\n# corium: end\n$/,
    );
  });

  test("leaves mount units to the storage steps, which unmount them first", async () => {
    const disk = (point: string): string =>
      `${base}disks:\n  - { name: data, device: /dev/disk/by-id/a, filesystem: ext4, mountPoint: ${point} }\n`;
    const host = hostConfiguredWith(disk("/srv/a"));
    expect((await planCorrection(host, disk("/srv/a"), disk("/srv/b"))).step).toBeUndefined();
  });
});
