import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CLOUD_INIT_MERGED_CONFIG_PATH } from "../config/sources/find-document.ts";
import { k0sVersionLock, listedK0sVersions } from "../k0s/lock.ts";
import type { Finding } from "../lib/core/finding.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import { checkDocumentOffline } from "./check-document.ts";
import { validateFoundDocument } from "../supervisor/first-boot/load-document.ts";
import { validateCommand } from "./offline.main.ts";
import { renderCommand } from "./render.main.ts";
import { createInMemoryState } from "../state/open.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-check-"));
afterAll(() => rmSync(directory, { recursive: true }));

const nowMs = Date.UTC(2027, 0, 1);
const check = (text: string): readonly Finding[] => checkDocumentOffline(text, { file: "n.yaml", nowMs }).findings;

test("places a warning about an absent map at the start of the document", () => {
  const joining = "role: controller\njoin: { tokenFrom: { url: 'https://x' } }\n";
  expect(check(joining)).toMatchObject([{ code: "no-balancer", path: "cluster.endpoint", line: 1, column: 1 }]);
});

describe("a k0s version that is not in the release's lock file", () => {
  const text = "role: single\nkubernetes:\n  version: v1.2.3+k0s.0\n";

  test("produces a warning offline, while a listed version does not", () => {
    expect(check(text)).toMatchObject([
      { severity: "warning", code: "unlisted-version", path: "kubernetes.version", line: 3, column: 12 },
    ]);
    expect(listedK0sVersions).toContain(k0sVersionLock.default);
    expect(check(`role: single\nkubernetes: {version: ${k0sVersionLock.default}}\n`)).toEqual([]);
  });

  const warningsOnNode = async (origin: string): Promise<readonly string[]> => {
    const warnings: string[] = [];
    const reporter = {
      emit: () => {},
      warn: (message: string) => warnings.push(message),
      flush: () => Promise.resolve(),
    };
    const found = { kind: "found", origin, sha256: "", pinned: false, notes: [] } as const;
    const read = await validateFoundDocument(
      { host: fakeHost({ nowMs }), state: createInMemoryState(), reporter },
      { ...found, text: `users: [{name: ops}]\ncorium:\n  ${text.replaceAll("\n", "\n  ").trimEnd()}\n` },
    );
    expect(read.ok).toBe(true);
    return warnings.map((line) => line.split(": ").slice(0, 3).join(" "));
  };

  test("produces the same warning on the node, along with one for keys that only cloud-init handles", async () => {
    expect(await warningsOnNode("/x/user-data")).toEqual([
      "/x/user-data:1:1 warning keys outside corium",
      "/x/user-data:5:14 warning kubernetes.version",
    ]);
    expect(await warningsOnNode(CLOUD_INIT_MERGED_CONFIG_PATH)).toEqual([
      `${CLOUD_INIT_MERGED_CONFIG_PATH}:5:14 warning kubernetes.version`,
    ]);
  });
});

describe("a patch that k0s would drop or refuse", () => {
  test("warns at the position of a misspelled key and suggests the closest match", () => {
    const text = "role: single\nk0s:\n  patch:\n    spec:\n      telemetry: {enabld: true}\n      apu: {port: 7000}\n";
    expect(check(text)).toMatchObject([
      {
        code: "k0s-unknown-key",
        path: "k0s.patch.spec.telemetry.enabld",
        line: 5,
        column: 19,
        hint: "did you mean enabled?",
      },
      { code: "k0s-unknown-key", path: "k0s.patch.spec.apu", line: 6, column: 7, hint: "did you mean api?" },
    ]);
  });

  test("reports a missing field at its parent map, but not an address that only the node knows", () => {
    const ha = "ha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: abc, unicastPeers: [192.0.2.3]}\n";
    expect(check(`role: controller\ncluster: {endpoint: 192.0.2.9}\n${ha}`)).toEqual([]);
    const text = "role: single\nk0s: {patch: {spec: {extensions: {helm: {charts: [{name: a}]}}}}}\n";
    const findings = check(text);
    expect(findings.length).toBeGreaterThan(0);
    expect(findings.map(({ line }) => line)).toEqual(findings.map(() => 2));
  });

  /** Checks that `validate` and `render` print the same warnings, and returns them as `LINE:COLUMN: PATH`. */
  async function reportedWarnings(text: string): Promise<readonly string[]> {
    const file = join(directory, "n.yaml");
    writeFileSync(file, text);
    const output = { validate: "", render: "" };
    const io = {
      readStdin: async () => Buffer.from(""),
      env: {},
      isTerminal: false,
      columns: 80,
      signal: AbortSignal.timeout(60_000),
    };
    await validateCommand([file], { ...io, out: (text) => void (output.validate += text), err: () => {} });
    await renderCommand([file], { ...io, out: () => {}, err: (text) => void (output.render += text) });
    const warnings = output.validate
      .split("\n")
      .filter((line) => !line.includes(": valid: "))
      .join("\n");
    expect(output.render).toBe(warnings);
    return [...warnings.matchAll(/:(\d+:\d+): warning: (\S+):/g)].map(([, at, path]) => `${at}: ${path}`);
  }

  test.each([
    [
      "a load balancer port that is not set",
      "role: single\nk0s: {patch: {spec: {network: {nodeLocalLoadBalancing: {enabled: true}}}}}\n",
      ["2:32: k0s.patch.spec.network.nodeLocalLoadBalancing"],
    ],
    [
      "an endpoint that conflicts with node-local load balancing",
      "role: single\ncluster: {endpoint: a.b}\nk0s: {patch: {spec: {network: {nodeLocalLoadBalancing: {enabled: true, envoyProxy: {apiServerBindPort: 7444}}}}}}\n",
      ["2:11: cluster.endpoint"],
    ],
    [
      "the unspecified IPv4 address as endpoint",
      "role: single\ncluster: {endpoint: 0.0.0.0}\n",
      ["2:11: cluster.endpoint"],
    ],
    [
      "the unspecified IPv6 address as endpoint",
      'role: single\ncluster: {endpoint: "::"}\n',
      ["2:11: cluster.endpoint"],
    ],
    ["a patch in a document without a role", "k0s: {patch: {spec: {apu: 1}}}\n", ["1:22: k0s.patch.spec.apu"]],
    [
      "an address that only the node knows",
      "role: controller\ncluster: {endpoint: 192.0.2.9}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: abc, unicastPeers: [192.0.2.3]}\n",
      [],
    ],
    [
      "a VRRP instance in the patch without a source address",
      "role: single\nk0s: {patch: {spec: {network: {controlPlaneLoadBalancing: {enabled: true, type: Keepalived, keepalived: {vrrpInstances: [{virtualIPs: [192.0.2.9/24], authPass: a, unicastPeers: [192.0.2.3]}]}}}}}}\n",
      ["2:122: k0s.patch.spec.network.controlPlaneLoadBalancing.keepalived.vrrpInstances[0].unicastSourceIP"],
    ],
  ])("validate and render print the same warnings for %s", async (_, text, expected) =>
    expect(await reportedWarnings(text)).toEqual(expected),
  );

  test("explains an invalid value in plain words", () => {
    const [finding] = check("role: single\ncluster: {endpoint: 0.0.0.0}\n");
    expect(finding?.message).toBe('"0.0.0.0" is not a reachable address: k0s will refuse it');
  });

  test("locates keys that contain dots", () => {
    const text = "role: single\nk0s:\n  patch:\n    spec:\n      'a.b': 1\n";
    expect(check(text)).toMatchObject([{ path: 'k0s.patch.spec["a.b"]', line: 5, column: 7 }]);
  });
});

test.each([
  ["{extensions: {helm: {}}}", "extensions belongs directly below spec"],
  ["{network: {}}", "network belongs directly below spec"],
  ["{spec: {network: {extensions: {}}}}", "extensions belongs directly below spec"],
  ["{nonsense: {}}", undefined],
])("hints at the right level only for a known block misplaced in the patch %s", (patch, hint) => {
  expect(check(`role: single\nk0s: {patch: ${patch}}\n`).map((finding) => finding.hint)).toEqual([hint]);
});
