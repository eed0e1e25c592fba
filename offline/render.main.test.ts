import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CliCommandHandler, CommandIo } from "../lib/core/command.ts";
import { diffCommand } from "./diff.main.ts";
import { renderCommand } from "./render.main.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-cli-"));
afterAll(() => rmSync(directory, { recursive: true }));

function file(name: string, text: string): string {
  const path = join(directory, name);
  writeFileSync(path, text);
  return path;
}

async function run(command: CliCommandHandler, argv: readonly string[], stdin = "") {
  const output = { out: "", err: "" };
  const io: CommandIo = {
    out: (text) => void (output.out += text),
    err: (text) => void (output.err += text),
    readStdin: async () => Buffer.from(stdin),
    env: {},
    isTerminal: false,
    columns: 80,
    signal: new AbortController().signal,
  };
  return { exit: await command(argv, io), ...output };
}

const HA = `role: controller
cluster: {endpoint: 192.0.2.100}
ha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: hunter22}
`;

describe("corium render", () => {
  test("prints each file with its mode, then the commands and the units", async () => {
    const { exit, out } = await run(renderCommand, ["--hostname", "c1", "--address", "192.0.2.7", file("ha.yaml", HA)]);
    expect(exit).toBe(0);
    expect(out).toContain("==> /etc/k0s/k0s.yaml (0600)\n");
    expect(out).toContain("==> /etc/hostname (0644)\nc1\n");
    expect(out).toContain(
      "/usr/bin/k0s install controller --config /etc/k0s/k0s.yaml --disable-components autopilot,update-prober --kubelet-root-dir /var/lib/kubelet --kubelet-extra-args --node-ip=192.0.2.7\n",
    );
    expect(out).toContain("==> units\nk0scontroller.service\n");
    expect(out).not.toContain("hunter22");
  });

  test.each(["text", "json", "yaml"])("prints no value of a Kubernetes Secret as %s", async (format) => {
    const secret = "{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: shop}, stringData: {pw: hunter22}}";
    const document = `role: single
manifests: [{name: shop, files: [{name: db.yaml, content: "${secret}"}]}]
addons: [{name: shop, chart: "oci://example.net/shop", version: 1.0.0, values: {extraObjects: [${secret}]}}]
`;
    const { exit, out } = await run(renderCommand, ["--output", format, "-"], document);
    expect([exit, out.match(/<secret>/g)?.length]).toEqual([0, 2]);
    expect(out).not.toContain("hunter22");
  });

  test("prints no value of a Kubernetes Secret that is commented out", async () => {
    const content = "{apiVersion: v1, kind: Namespace, metadata: {name: a}}\n# kind: Secret\n# data: {pw: hunter22}\n";
    const document = { role: "single", manifests: [{ name: "shop", files: [{ name: "db.yaml", content }] }] };
    const { out } = await run(renderCommand, ["-"], JSON.stringify(document));
    expect(out).toContain("{name: a}}\n# <secret>\n# <secret>\n");
  });

  test("reads standard input, and derives a default hostname from the machine ID", async () => {
    const { exit, out } = await run(
      renderCommand,
      ["--machine-id", "abcdef0123456789abcdef0123456789", "--output", "json", "-"],
      "role: single\n",
    );
    expect(exit).toBe(0);
    const { files } = JSON.parse(out) as { files: Record<string, { mode: string; content: string }> };
    expect(files["/etc/hostname"]).toEqual({ mode: "0644", content: "corium-abcdef01\n" });
  });

  test("exits 1 for an invalid document, with its problems on stderr and nothing on stdout", async () => {
    const { exit, out, err } = await run(renderCommand, [file("bad.yaml", "role: bos\n")]);
    expect([exit, out]).toEqual([1, ""]);
    expect(err).toContain("bad.yaml:1:");
  });

  test("exits 2 for no file, two files, or an unknown flag or format", async () => {
    for (const argv of [[], ["a", "b"], ["--nope", "a"], ["--output", "xml", "a"]]) {
      const { exit, err } = await run(renderCommand, argv);
      expect(exit).toBe(2);
      expect(err).toMatch(/^corium: .+\nusage: corium render /);
    }
    expect(await run(renderCommand, [join(directory, "absent.yaml")])).toMatchObject({
      exit: 1,
      err: expect.stringContaining("absent.yaml: error: file not found"),
    });
  });

  test("rejects an invalid address, hostname or machine ID", async () => {
    const good = file("good.yaml", "role: single\n");
    for (const [name, value] of [
      ["--address", "999.1.1.1"],
      ["--hostname", "A b"],
      ["--machine-id", "xx"],
    ] as const) {
      const { exit, out, err } = await run(renderCommand, [name, value, good]);
      expect({ name, exit, out }).toEqual({ name, exit: 2, out: "" });
      expect(err).toContain(`corium: ${name}: "${value}" is not a valid `);
    }
  });

  test("warns about a patch key that k0s would silently ignore", async () => {
    const path = file("typo.yaml", "role: single\nk0s: {patch: {spec: {api: {extrnalAddress: a.example.net}}}}\n");
    const { err } = await run(renderCommand, [path]);
    expect(err).toContain("typo.yaml:2:28: warning: k0s.patch.spec.api.extrnalAddress: ");
    expect(err.match(/did you mean externalAddress\?/g)).toHaveLength(1);
  });
});

describe("corium diff", () => {
  const base = file("base.yaml", "role: controller\n");
  const patched = file("patched.yaml", "role: controller\nk0s: {patch: {spec: {storage: {type: kine}}}}\n");

  test("refuses a patch that overrides fixed settings unless --own-patch is given", async () => {
    const no = await run(diffCommand, ["--output", "json", base, patched]);
    expect(no.exit).toBe(1);
    expect(JSON.parse(no.out)).toMatchObject({ result: "refused", reason: "patch-overrides", restarts: [] });
    const yes = await run(diffCommand, ["--output", "json", "--own-patch", base, patched]);
    expect(yes.exit).toBe(5);
    expect(JSON.parse(yes.out)).toMatchObject({ result: "reconcilable", restarts: ["k0scontroller"] });
  });

  test("prints the field, its class, both values and the restarts, but never a secret", async () => {
    const ha = file("ha1.yaml", HA);
    const other = file("ha2.yaml", HA.replace("hunter22", "swordfis"));
    const { exit, out } = await run(diffCommand, [ha, other]);
    expect(exit).toBe(5);
    expect(out).toMatch(
      /^reconcilable\n {2}safe: ha\.authPass: "hmac-sha256:[0-9a-f]+" -> "hmac-sha256:[0-9a-f]+"\n.*restarts.*k0scontroller\n$/,
    );
    expect((await run(diffCommand, ["--own-patch", base, patched])).out).toContain("restarts: k0scontroller");
  });

  test("exits 1 and lists the problems of an invalid proposal", async () => {
    const { exit, err } = await run(diffCommand, [base, file("worse.yaml", "role: controller\nnode: {nam: a}\n")]);
    expect(exit).toBe(1);
    expect(err).toContain("node.nam");
    const json = await run(diffCommand, ["--output", "json", base, join(directory, "worse.yaml")]);
    expect(json.exit).toBe(1);
    expect(JSON.parse(json.out)).toMatchObject({
      result: "refused",
      reason: "invalid",
      fields: [],
      problems: [{ file: join(directory, "worse.yaml"), code: "unknown-key", path: "node.nam", line: 2, column: 8 }],
    });
  });

  test("exits 2 for the wrong number of files or for standard input given twice", async () => {
    for (const argv of [[], [base], [base, base, base], ["-", "-"]])
      expect((await run(diffCommand, argv)).exit).toBe(2);
  });
});

test("stops reading an endless device file at the size limit", async () => {
  const { exit, err } = await run(renderCommand, ["/dev/zero"]);
  expect([exit, err]).toEqual([1, expect.stringContaining("larger than 1 MiB")]);
  expect(await run(diffCommand, ["--help"])).toMatchObject({ exit: 0, err: "" });
});
