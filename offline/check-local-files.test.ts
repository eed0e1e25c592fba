import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stringify } from "yaml";
import type { CommandIo } from "../lib/core/command.ts";
import { packTestChart } from "../test/support/chart-file.ts";
import { validateCommand } from "./offline.main.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-local-files-"));
afterAll(() => rmSync(directory, { recursive: true }));

const { addon, bytes } = await packTestChart("shop", "");
writeFileSync(join(directory, "shop.tgz"), bytes);
writeFileSync(join(directory, "page.tgz"), "<html>");

async function validate(content: object): Promise<{ status: number; out: string }> {
  const file = join(directory, "site.yaml");
  writeFileSync(file, stringify(content));
  let out = "";
  const io = { out: (text: string) => (out += text), env: {} } as unknown as CommandIo;
  return { status: await validateCommand([file], io), out };
}

test.each([
  ["a matching chart file", {}, 0, /^\S+ valid: /],
  ["a missing chart file", { chart: "./gone.tgz" }, 0, /:3:12: warning: addons\[0\].chart: .* not found/],
  ["a file that is no chart", { chart: "./page.tgz" }, 1, /:3:12: error: .* not a complete Helm chart/],
  ["another version", { version: "2.0.0" }, 1, /set version: 1.0.0/],
  ["another checksum", { sha256: "a".repeat(64) }, 1, new RegExp(`set sha256: ${addon.sha256}`)],
])("validate reports %s", async (_, change, status, output) => {
  expect(await validate({ addons: [{ ...addon, ...change }], role: "single" })).toEqual({
    status,
    out: expect.stringMatching(output),
  });
});

const withMetadata = (text: string) => ({ "web/Chart.yaml": `apiVersion: v2\nname: web\nversion: 1.0.0\n${text}` });
const NEEDS_SHOP = withMetadata("dependencies: [{name: shop}, {name: shop, alias: second}]");
const VALID = /^\S+ valid: /;

test.each([
  ["a missing dependency", NEEDS_SHOP, 1, /:3:12: error: .* lacks its dependency "shop"/],
  ["a packed dependency of any file name", { ...NEEDS_SHOP, "web/charts/x.tgz": bytes }, 0, VALID],
  ["an unpacked dependency", { ...NEEDS_SHOP, "web/charts/shop/Chart.yaml": "name: shop\nversion: 1.0.0" }, 0, VALID],
  ["a dependency in requirements.yaml", { "web/requirements.yaml": "dependencies: [{name: db}]" }, 1, /lacks .*"db"/],
  ["macOS metadata", { "._web": "\0" }, 1, /macOS/],
  ["macOS metadata among the templates", { "web/templates/._all.yaml": "\0" }, 1, /macOS/],
  ["macOS metadata that Helm ignores", { "web/._values.yaml": "\0" }, 0, VALID],
  ["a file outside its directory", { README: "" }, 1, /"README" outside/],
  ["a file that is too large", { "web/big": new Uint8Array(6 * 2 ** 20) }, 1, /too large for Helm/],
  ["the type library", withMetadata("type: library"), 1, /library chart/],
  ["the type application", withMetadata("type: application"), 0, VALID],
  ["an unknown type", withMetadata("type: app"), 1, /:3:12: error: .* type must be application, got "app"/],
  ["no name", { "web/Chart.yaml": "version: 1.0.0" }, 1, /invalid Chart.yaml: name is missing/],
  ["a path as its name", { "web/Chart.yaml": "name: a/web\nversion: 1.0.0" }, 1, /name must not be a path/],
  ["a number as its name", { "web/Chart.yaml": "name: 2048\nversion: 1.0.0" }, 0, VALID],
  ["an old kubeVersion", withMetadata('kubeVersion: ">= 1.19-0, < 1.25-0"'), 0, /warning: .* requires Kubernetes/],
  ["a matching kubeVersion", withMetadata('kubeVersion: ">=1.25.0-0"'), 0, VALID],
  ["a kubeVersion that only Helm can read", withMetadata('kubeVersion: "!=1.20.0"'), 0, VALID],
  ["deep nesting", withMetadata(`a: ${"[".repeat(400_000)}`), 1, /Chart.yaml.* deep/],
  ["a Chart.yaml that is too large", withMetadata("#".repeat(2 ** 20)), 1, /Chart.yaml.* 1 MiB/],
  ["a syntax error", withMetadata("a: b: c"), 1, /invalid Chart.yaml: .* line 4/],
  ["no version", { "web/Chart.yaml": "name: web" }, 1, /not a complete/],
  ["a garbled name", withMetadata("maintainers: [{name: Ren\ufffd\ufffd}]"), 0, VALID],
  ["a key named corium", withMetadata("corium: tested"), 0, VALID],
  ["a second YAML document", withMetadata("---\na: 1"), 0, VALID],
  ["a requirements.yaml that empties the list", { ...NEEDS_SHOP, "web/requirements.yaml": "dependencies:" }, 0, VALID],
  ["a dot in a path", { ...NEEDS_SHOP, "web/./charts/shop.tgz": bytes }, 0, VALID],
  ["macOS metadata of a helper template", { "web/templates/.__helpers.tpl": "\0" }, 1, /macOS/],
  ["macOS metadata of the notes", { "web/templates/._NOTES.txt": "\0" }, 0, VALID],
  ["a YAML directive", { "web/Chart.yaml": "%YAML 1.1\n---\nname: web\nversion: 1.0.0" }, 0, VALID],
])("validate checks a chart file with %s", async (_, files, status, output) => {
  const chart = await packTestChart("web", "", "1.0.0", files);
  writeFileSync(join(directory, "web.tgz"), chart.bytes);
  const checked = await validate({ addons: [chart.addon], role: "single" });
  expect(checked).toEqual({ status, out: expect.stringMatching(output) });
});

test("validate checks the charts and secrets next to a cluster file", async () => {
  mkdirSync(join(directory, "secrets"));
  writeFileSync(join(directory, "secrets/pull"), "\0GITCRYPT\0HIDDEN");
  const registries = [{ host: "r.example", user: "u", passwordFrom: { file: "/etc/corium/secrets/pull" } }];
  const { status, out } = await validate({
    all: { addons: [{ ...addon, version: "2.0.0" }], registries },
    machines: [{ name: "a", role: "single", address: "192.0.2.1" }],
  });
  expect(status).toBe(1);
  expect(out).toContain(":4:14: error: all.addons[0].chart: ./shop.tgz does not match");
  expect(out).toContain("warning: all.registries[0].passwordFrom.file: secrets/pull is still encrypted with git-crypt");
  expect(out).not.toContain("HIDDEN");
});

test.each([
  ["a: [HIDDEN\n", "secrets/values is invalid at line"],
  [`a: ${"HIDDEN".repeat(20_000)}\n`, "secrets/values is larger than 64 KiB"],
])("validate refuses secret values that no node would accept (%#)", async (content, message) => {
  mkdirSync(join(directory, "secrets"), { recursive: true });
  writeFileSync(join(directory, "secrets/values"), content);
  const valuesFrom = { file: "/etc/corium/secrets/values" };
  const { status, out } = await validate({
    role: "single",
    addons: [{ name: "web", chart: "oci://r.example/web", version: "1.0.0", valuesFrom }],
  });
  expect([status, out]).toEqual([1, expect.stringContaining(message)]);
  expect(out).not.toContain("HIDDEN");
});
