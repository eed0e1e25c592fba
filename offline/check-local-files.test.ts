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
