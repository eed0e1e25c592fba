/** Checks every document in docs/examples and in the guides' directory. New files are picked up automatically. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import type { Document } from "../config/document.ts";
import { listReferencedSecretFiles } from "../config/secrets/secret-files.ts";
import { listSecretFields } from "../config/secrets/secrets.ts";
import { realRandom } from "../lib/host/random.ts";
import type { CliCommandHandler, CommandIo } from "../lib/core/command.ts";
import { diffCommand } from "../offline/diff.main.ts";
import { validateCommand } from "../offline/offline.main.ts";
import { renderCommand } from "../offline/render.main.ts";
import { createOperatorCa } from "../lib/pki/issue.ts";
import { fakeApi, readFakeClaimCode } from "./support/fake-api.ts";
import {
  examplesDirectory,
  readExampleClusterFiles,
  readExampleDocuments,
  readExampleFiles,
} from "./support/examples.ts";
import { fakeHost } from "./support/fake-host.ts";
import { runCctl } from "./support/run-cctl.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const examples = readExampleDocuments();
const names = examples.map(({ name }) => name);

/** Lists every file on the node that the document reads a secret from. */
const listSecretFiles = (document: Document): readonly string[] =>
  [...listSecretFields(document), { source: document.api?.operatorCAFrom }].flatMap(({ source }) =>
    [source?.file, source?.authFile].flatMap((path) => path ?? []),
  );

async function run(
  command: CliCommandHandler,
  argv: readonly string[],
): Promise<{ status: number; out: string; err: string }> {
  let [out, err] = ["", ""];
  const io: CommandIo = {
    out: (text) => (out += text),
    err: (text) => (err += text),
    readStdin: async () => Buffer.from(""),
    env: {},
    isTerminal: false,
    columns: 80,
    signal: new AbortController().signal,
  };
  return { status: await command(argv, io), out, err };
}

describe("docs/examples", () => {
  test("each has a numbered name and a situation of its own", () => {
    expect(names).not.toBeEmpty();
    const situations = examples.map(({ situation }) => situation);
    expect(new Set(situations).size).toBe(names.length);
    expect(situations.filter((text) => text.length < 30 || text.length > 130)).toEqual([]);
    expect(names.filter((name) => !/^\d\d-[a-z-]+\.yaml$/.test(name))).toEqual([]);
  });

  test("every implemented block of the schema, and every role, is in one of them", () => {
    const used = new Set(examples.flatMap(({ parsed }) => Object.keys(parsed.raw as object)));
    for (const block of ["cluster", "network", "join", "node", "addons", "manifests", "ha", "upgrades", "backup"]) {
      expect(used).toContain(block);
    }
    for (const block of ["raid", "luks", "disks", "wireguard", "api", "k0s", "install"]) expect(used).toContain(block);
    const roles = new Set(examples.map(({ parsed }) => parsed.document?.role));
    expect(roles).toEqual(new Set(["single", "controller", "controller+worker", "worker", undefined]));
  });

  test.each(names)("%s is valid without a warning", async (name) => {
    const { status, out } = await run(validateCommand, ["--output", "json", join(examplesDirectory, name)]);
    const [report] = JSON.parse(out) as [{ valid: boolean; problems: { code: string }[] }];
    // The reader supplies this example's chart.
    const expected = name === "25-private-charts.yaml" ? [{ code: "missing-file", path: "addons[0].chart" }] : [];
    expect(report).toMatchObject({ valid: true, problems: expected });
    expect(status).toBe(0);
  });

  const withSecretFiles = examples.filter(
    ({ parsed }) => parsed.document && listSecretFiles(parsed.document).length > 0,
  );
  test.each(withSecretFiles.map(({ name }) => name))(
    "%s gets its secret files on a fresh machine through enrollment",
    async (name) => {
      const { parsed, text } = examples.find((example) => example.name === name) ?? {};
      if (parsed?.document === undefined) throw new Error(`${name} is valid`);
      const { document } = parsed;
      const api = await fakeApi({ nowMs: Date.now() });
      const { certificate } = await createOperatorCa({ commonName: "ops", nowMs: Date.now(), random: realRandom });
      const secrets = Object.fromEntries(
        listReferencedSecretFiles(document).map((file) => [file.name, `the secret ${file.name}`]),
      );
      const json = { code: readFakeClaimCode(api.fake), operatorCA: certificate, document: text, secrets };
      expect((await api.call("POST", "/v1/enroll", { as: { kind: "unclaimed" }, json })).status).toBe(200);
      for (const path of listSecretFiles(document)) expect(api.fake.text(path)).toStartWith("the secret ");
    },
  );

  test.each(names)("%s renders, without a warning and without a secret", async (name) => {
    const argv = ["--output", "json", "--address", "192.0.2.11", join(examplesDirectory, name)];
    const { status, out, err } = await run(renderCommand, argv);
    const warnings = err.split("\n").filter((line) => /: (?:warning|error): /.test(line));
    expect({ status, warnings }).toEqual({ status: 0, warnings: [] });
    const { files, units } = JSON.parse(out) as { files: Record<string, { content: string }>; units: string[] };
    expect(Object.keys(files)).toContain("/etc/hostname");
    const { document } = examples.find((example) => example.name === name)?.parsed ?? {};
    const hasK0s = units.some((unit) => /^k0s(?:controller|worker)\.service$/.test(unit));
    expect(hasK0s).toBe(document?.role !== undefined);
    const mounts = [...(document?.disks ?? []), ...(document?.raid ?? []), ...(document?.luks ?? [])].filter(
      (spec) => spec.mountPoint !== undefined,
    );
    expect(units.filter((unit) => unit.endsWith(".mount")).length).toBe(mounts.length);
  });

  test.each(names)("%s has no diff against itself", async (name) => {
    const file = join(examplesDirectory, name);
    const { status, out } = await run(diffCommand, ["--output", "json", file, file]);
    expect(JSON.parse(out)).toEqual({ result: "unchanged", fields: [], removed: [], restarts: [] });
    expect(status).toBe(0);
  });

  test.each(readExampleFiles().map(({ name, text }) => [name, text] as const))(
    "%s fits a screen of 120 columns",
    (_, text) => {
      expect(text.split("\n").filter((line) => Bun.stringWidth(line) > 120 || /\s$|\t/.test(line))).toEqual([]);
    },
  );

  test("each cluster file is valid without a warning, and so is every document rendered from it", async () => {
    const clusterFiles = readExampleClusterFiles();
    expect(clusterFiles).not.toEqual([]);
    for (const { text } of clusterFiles) {
      const host = fakeHost();
      const argv = ["cluster", "render", "-f", "-", "--out", "/out", "--output", "json"];
      const { status, out, err } = await runCctl(host, argv, { stdin: text });
      expect([status, err]).toEqual([0, ""]);
      for (const { file } of (JSON.parse(out) as { machines: { file: string }[] }).machines) {
        const validated = await runCctl(host, ["validate", "-"], { stdin: host.text(file) ?? "" });
        expect(validated).toMatchObject({ status: 0, all: expect.not.stringContaining("warning") });
      }
    }
  });

  test("the controllers of one cluster have the same cluster-wide settings", () => {
    const [first, second] = ["04-first-controller.yaml", "05-joining-controller.yaml"].map(
      (name) => examples.find((example) => example.name === name)?.parsed.document,
    );
    for (const block of ["role", "cluster", "network", "ha", "addons", "k0s"] as const) {
      expect([block, second?.[block]]).toEqual([block, first?.[block]]);
    }
    expect([first?.join, second?.join]).not.toEqual([undefined, undefined]);
  });
});
