import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CliCommandHandler, CommandIo } from "../lib/core/command.ts";
import { diffCommand } from "./diff.main.ts";
import { explainCommand, schemaCommand, validateCommand } from "./offline.main.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-offline-"));
afterAll(() => rmSync(directory, { recursive: true }));

const file = (name: string, text: string | Uint8Array): string => {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
};

async function run(
  command: CliCommandHandler,
  argv: readonly string[],
  stdin = "",
): Promise<{ status: number; out: string; err: string }> {
  let [out, err] = ["", ""];
  const io: CommandIo = {
    out: (text) => (out += text),
    err: (text) => (err += text),
    readStdin: async () => Buffer.from(stdin),
    env: {},
    isTerminal: false,
    columns: 80,
    signal: new AbortController().signal,
  };
  return { status: await command(argv, io), out, err };
}

describe("corium validate", () => {
  const good = file("good.yaml", "role: single\ncluster: {name: harbour}\n");
  const bad = file("bad.yaml", "role: single\ncluster:\n  nmae: harbour\n");

  test("exits 0 and prints role and cluster when all files are valid", async () => {
    const { status, out } = await run(validateCommand, [good]);
    expect(status).toBe(0);
    expect(out).toContain("valid: single of cluster harbour");
  });

  test("takes files with -f and --file too, and validates every one of them", async () => {
    for (const [argv, operands] of [
      [["-f", good], [good]],
      [["-f", "-"], ["-"]],
      [
        ["--file", bad, "-f", good, bad],
        [bad, good, bad],
      ],
    ] as const)
      expect(await run(validateCommand, argv, "role: single")).toEqual(
        await run(validateCommand, operands, "role: single"),
      );
    expect((await run(validateCommand, ["-f", "-", "-"])).err).toContain("standard input can be read only once");
    expect((await run(validateCommand, ["--help"])).out).toContain("-f, --file FILE");
  });

  test("reads a UTF-16 cluster file without a warning", async () => {
    const text = "\ufeffmachines: [{ name: a, role: single, address: 192.0.2.11 }]\r\n";
    const { status, out } = await run(validateCommand, [file("cluster.yaml", Buffer.from(text, "utf16le"))]);
    expect([status, out]).toEqual([0, expect.not.stringContaining("warning")]);
  });

  test("exits 1 and prints file:line:column, the path and a hint when a file is invalid", async () => {
    const { status, out } = await run(validateCommand, [good, bad]);
    expect(status).toBe(1);
    expect(out).toContain(`${bad}:3:3: error: cluster.nmae: unknown key "nmae"\n  hint: did you mean "name"?`);
  });

  test("escapes terminal control characters in a file name", async () => {
    const { out } = await run(validateCommand, [file("a\u001b[2J.yaml", "role: single\n")]);
    expect(out).toContain("a\\u001b[2J.yaml: valid");
  });

  test("prints one JSON entry for each file", async () => {
    const { status, out } = await run(validateCommand, ["--output", "json", good, bad]);
    expect(status).toBe(1);
    expect(JSON.parse(out)).toEqual([
      { file: good, valid: true, role: "single", cluster: "harbour", problems: [] },
      {
        file: bad,
        valid: false,
        problems: [
          {
            severity: "error",
            code: "unknown-key",
            path: "cluster.nmae",
            line: 3,
            column: 3,
            message: 'unknown key "nmae"',
            hint: 'did you mean "name"?',
          },
        ],
      },
    ]);
  });

  test("accepts a document that has only warnings", async () => {
    const warned = file("warned.yaml", "role: single\nbackup: {enabled: true, keep: 012}\n");
    expect(await run(validateCommand, ["--output=json", warned])).toMatchObject({ status: 0 });
  });

  test("reads a document from standard input", async () => {
    expect((await run(validateCommand, ["-"], "role: worker\n")).out).toContain(
      "standard input:1:1: error: join.token",
    );
    expect((await run(validateCommand, ["-"], "role: single\n")).status).toBe(0);
  });

  test("reports a missing file, a directory, an oversized file and a non-UTF-8 file as invalid", async () => {
    const huge = file("huge.yaml", new Uint8Array(3 * 1024 * 1024).fill(0x20));
    const latin1 = file("latin1.yaml", Buffer.from("role: single # café\n", "latin1"));
    const { status, out } = await run(validateCommand, [join(directory, "gone.yaml"), directory, huge, latin1]);
    expect(status).toBe(1);
    for (const part of [
      "file not found",
      "is a directory, not a file",
      "larger than 1 MiB",
      "latin1.yaml:1:19: error: the file is not UTF-8",
    ])
      expect(out).toContain(part);
  });

  test.each([[[]], [["--output", "xml", good]], [["--frobnicate", good]], [["-", "-"]]])(
    "exits 2 with the usage for %j",
    async (argv) => {
      const { status, err, out } = await run(validateCommand, argv);
      expect(status).toBe(2);
      expect(err).toContain("usage: corium validate");
      expect(out).toBe("");
    },
  );
});

describe("corium explain and schema", () => {
  test("explains a field given with or without brackets", async () => {
    const { status, out } = await run(explainCommand, ["wireguard[wg0].peers[0].endpoint"]);
    expect(status).toBe(0);
    expect(out.split("\n")[0]).toBe("wireguard[].peers[].endpoint");
    expect(out).toContain("  in service  guarded:");
    expect(out).toContain('    endpoint: "[2001:db8::2]:51820"\n');
    expect((await run(explainCommand, ["backup.keep"])).out).toContain("  default     7\n");
    expect((await run(explainCommand, ["corium.ha.authPass"])).out).toContain("  secret      never shown");
  });

  test("names the program that was run in its hint", async () => {
    const asCctl: CliCommandHandler = (argv, io) => explainCommand(argv, { ...io, program: "cctl" });
    expect((await run(asCctl, ["ha"])).out).toContain("run cctl explain ha.FIELD");
  });

  test("suggests the closest match for an unknown field", async () => {
    const { status, err } = await run(explainCommand, ["network.podCidr"]);
    expect(status).toBe(1);
    expect(err).toContain("network.podCIDR");
    expect((await run(explainCommand, [])).status).toBe(2);
  });

  test("prints a strict JSON Schema 2020-12 with value limits", async () => {
    const { out } = await run(schemaCommand, []);
    const schema = JSON.parse(out);
    expect(schema.$schema).toBe("https://json-schema.org/draft/2020-12/schema");
    expect(schema.$defs.document.properties.ha.properties.virtualRouterID).toMatchObject({ minimum: 1, maximum: 255 });
    expect(schema.$defs.document.additionalProperties).toBe(false);
  });
});

describe("unusual arguments", () => {
  test("prints the usage for --help", async () => {
    for (const command of [validateCommand, explainCommand, schemaCommand]) {
      expect(await run(command, ["--help"])).toMatchObject({
        status: 0,
        out: expect.stringContaining("usage: corium"),
        err: "",
      });
    }
  });

  test("rejects a directory with a readable message, and an empty file name as a usage error", async () => {
    expect((await run(validateCommand, [directory])).out).toContain(
      `${directory}: error: the path is a directory, not a file\n`,
    );
    expect(await run(validateCommand, [""])).toMatchObject({ status: 2, out: "" });
  });

  test("suggests a match for a misspelled field name, or points to the schema if there is none", async () => {
    expect((await run(explainCommand, ["endpont"])).err).toContain("did you mean wireguard[].peers[].endpoint?");
    expect((await run(explainCommand, ["zzzzzzzzzzzz"])).err).toContain("run `corium schema` to list all fields");
    expect((await run(explainCommand, ["a\u001b[2J"])).err).not.toContain("\u001b");
  });
});

describe("corium diff with a baseline that only this release rejects", () => {
  const text = "role: controller\ndisks: [{name: a, device: {type: ssd, serial: }}]\n";
  const diff = (proposal: string) => run(diffCommand, [file("running.yaml", text), "-"], proposal);

  test("accepts the document that fixes the baseline", async () => {
    expect(await diff(text.replace(", serial: ", ""))).toMatchObject({ status: 0, out: "unchanged\n" });
  });

  test("accepts an unrelated change with a warning, as the node does", async () => {
    const { status, err } = await diff(`${text}addons: [{name: x, chart: "oci://r.example.com/x"}]\n`);
    expect(status).toBe(5);
    expect(err).toContain("warning: disks[0].device.serial");
  });

  test("refuses a new mistake", async () => {
    const { status, err } = await diff(`${text}addons: [{name: "123", chart: "oci://r.example.com/x"}]\n`);
    expect(status).toBe(1);
    expect(err).toContain("addons[0].name");
  });
});
