import { describe, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { type FakeHost, fakeHost } from "../test/support/fake-host.ts";
import { runCctl } from "../test/support/run-cctl.ts";
import { cctlCommands, parseCctlCommandLine } from "./command-table.ts";
import { globalFlagSpecs } from "./cli/context.ts";
import { parseCommandLineLazily } from "./run-command.ts";

const cctl = (host: FakeHost, argv: readonly string[]): ReturnType<typeof runCctl> => runCctl(host, argv);

describe("usage", () => {
  test("every flag but --rehearse and --replace has the same shape in every command, so it can come before the command", () => {
    const seen = new Map<string, string>();
    const differing = new Set<string>();
    for (const { name, value, short } of [...globalFlagSpecs, ...cctlCommands.flatMap(({ flags }) => flags)]) {
      const shape = `${value === undefined ? "switch" : "value"} ${short ?? ""}`;
      if ((seen.get(name) ?? shape) !== shape) differing.add(name);
      seen.set(name, shape);
    }
    expect([...differing]).toEqual(["rehearse", "replace"]);
  });

  test.each([
    ["--replace luks recovery n1 data", "", ["n1", "data"]],
    ["luks recovery --replace n1 data", "", ["n1", "data"]],
    ["--replace c1 cluster apply -f a.yaml", "c1", []],
    ["cluster apply --replace luks -f recovery", "luks", []],
  ])("--replace takes a value only for cluster apply: %s", (line, value, positionals) => {
    const parsed = parseCctlCommandLine(line.split(" "));
    const given = parsed.ok && "given" in parsed.value ? parsed.value.given : undefined;
    expect([given?.flags.get("replace"), given?.positionals]).toEqual([value, positionals]);
  });

  test.each([
    ["--rehearse restore n1 shop.age", "", ["n1", "shop.age"]],
    ["restore --rehearse n1 shop.age", "", ["n1", "shop.age"]],
    ["--yes --rehearse restore cluster apply", "", ["cluster", "apply"]],
    ["--rehearse spare cluster apply -f a.yaml --restore", "spare", []],
    ["cluster apply --restore --rehearse restore -f a.yaml", "restore", []],
  ])("--rehearse takes a value only for cluster apply: %s", (line, value, positionals) => {
    const parsed = parseCctlCommandLine(line.split(" "));
    const given = parsed.ok && "given" in parsed.value ? parsed.value.given : undefined;
    expect([given?.flags.get("rehearse"), given?.positionals]).toEqual([value, positionals]);
  });

  test("the fast path for status parses every command line the same way as the full parser", async () => {
    const words = ["status", "logs", "upgrade", "help", "n1", "--dir", "-w", "-f", "--status", "--version", "-h", "--"];
    const lines = words.flatMap((a) => words.flatMap((b) => words.map((c) => [a, b, c])));
    for (const argv of lines.filter((line) => line.includes("status"))) {
      expect([argv, await parseCommandLineLazily(argv)]).toEqual([argv, parseCctlCommandLine(argv)]);
    }
  });

  test.each([
    ["logs n1 -f", { follow: "" }],
    ["-f events n1", { follow: "" }],
    ["operations -f n1 op1", { follow: "" }],
    ["apply n1 -f logs", { file: "logs" }],
    ["-f a.yaml apply n1", { file: "a.yaml" }],
    ["logs apply -fojson", { follow: "", output: "json" }],
  ])("-f means what the command defines it as: %s", (line, flags) => {
    const read = parseCctlCommandLine(line.split(" "));
    expect(read.ok && "given" in read.value ? Object.fromEntries(read.value.given.flags) : read).toEqual(flags);
  });

  test.each([
    [[], 2, "usage: cctl COMMAND"],
    [["frobnicate"], 2, "cctl: unknown command 'frobnicate'"],
    [
      ["disk"],
      2,
      "cctl: disk requires a subcommand: list or replace or add or usage or free or release-reserve or delete\n  hint: cctl disk --help\n",
    ],
    [["luks"], 2, "cctl: luks requires a subcommand: recovery or unlock or recovery-system or unlock-system\n"],
    [["luks", "open"], 2, "cctl: unknown command 'luks open'"],
    [["access", "ssh"], 2, "cctl: access ssh requires a subcommand: add or list or revoke\n"],
    [
      ["access", "ssh", "remove"],
      2,
      "cctl: unknown command 'access ssh remove'\n  hint: did you mean access ssh revoke?\n",
    ],
    [["status"], 2, "cctl: the local node list is empty"],
    [["health"], 2, "cctl: missing argument: health requires ADDR"],
    [["restart", "a"], 2, "cctl: restart requires a UNIT"],
    [["restart", "a", "b", "--unit", "c"], 2, "cctl: restart takes only one UNIT"],
    [["health", "a", "b"], 2, "cctl: too many arguments: health takes ADDR"],
    [["status", "a", "--role", "admin"], 2, "cctl: status has no flag --role"],
    [["--nope", "status", "a"], 2, "cctl: unknown flag: --nope"],
    [["status", "a", "-o", "xml"], 2, "cctl: invalid output format 'xml'"],
    [["apply", "a"], 2, "cctl: apply requires exactly one of --file FILE and --previous"],
    [["operations", "a", "--follow"], 2, "cctl: --follow requires an operation ID"],
    [["logs", "a", "--unit", "k0scontroller", "--since", "yesterday"], 2, "cctl: invalid --since value 'yesterday'"],
    [["status", "not an address"], 2, "cctl: 'not an address' is not a valid address"],
    [["enroll", "a", "--fingerprint", "SHA256:x"], 1, "cctl: no operator CA found in /home/ann/.corium"],
    [["status", "10.0.0.5"], 1, "cctl: 10.0.0.5:7443 is not in the local node list"],
    [["backup", "keys"], 1, "cctl: keys:7443 is not in the local node list\n  hint: did you mean backup key?"],
    [["backup", "shop"], 1, "cctl: shop:7443 is not in the local node list\n  hint: cctl enroll shop;"],
    [["\u001b[2J"], 2, "cctl: unknown command '\\x1b[2J'"],
  ] as const)("%j exits %i", async (argv, status, message) => {
    const result = await cctl(fakeHost(), argv);
    expect(result.err).toStartWith(message);
    expect(result.out).toBe("");
    expect(result.status).toBe(status);
  });

  test("offline commands accept cctl's global flags and use its name in errors", async () => {
    const argv = ["--dir", "/x", "--output", "yaml", "schema", "-y"];
    const schema = await cctl(fakeHost(), argv);
    expect([schema.status, schema.err]).toEqual([0, ""]);
    expect(schema.out).toStartWith("$schema: ");
    const wrong = await cctl(fakeHost(), ["render"]);
    expect(wrong.err).toStartWith("cctl: render requires FILE | -\nusage: cctl render ");
    expect(wrong.status).toBe(2);
  });

  test("prints help for all commands, a command group or one command", async () => {
    const all = await cctl(fakeHost(), ["help", "all"]);
    expect(all.status).toBe(0);
    for (const { words } of cctlCommands) expect(all.out).toContain(`  ${words.join(" ")} `);
    const some = await cctl(fakeHost(), ["luks", "--help"]);
    expect(some.out).toMatch(
      /^usage: cctl COMMAND\n\n {2}luks recovery ADDR NAME .*\n {2}luks unlock ADDR NAME .*\n( {2}luks \w+-system .*\n){2}\n/,
    );
    const one = await cctl(fakeHost(), ["apply", "--help"]);
    expect(one.out).toStartWith("usage: cctl apply ADDR… [FLAG…]\n");
  });

  test("the top-level help fits on one screen and begins with the first steps", async () => {
    const { out } = await cctl(fakeHost(), ["--help"]);
    expect(out).toMatch(/^usage: cctl COMMAND\n\nGetting started:\n {2}cluster init .*\n {2}cluster apply -f FILE /);
    expect(out.split("\n").length).toBeLessThan(36);
    for (const { words } of cctlCommands) expect(out).toMatch(new RegExp(` ${words[0]}[ \n]`));
  });

  test.each(["status", "pki", "pki init", "validate"])("help %s prints the same text as --help", async (line) => {
    const viaHelpCommand = await cctl(fakeHost(), ["help", ...line.split(" ")]);
    expect(viaHelpCommand).toEqual(await cctl(fakeHost(), [...line.split(" "), "--help"]));
    expect([viaHelpCommand.status, viaHelpCommand.out]).toEqual([0, expect.stringContaining(` ${line} `)]);
  });

  test("--version prints the same as the version command", async () => {
    expect(await cctl(fakeHost(), ["--version"])).toEqual(await cctl(fakeHost(), ["version"]));
    expect((await cctl(fakeHost(), ["--version", "-oyaml"])).out).toStartWith("version: ");
  });

  test.each([
    ["stauts n1", "did you mean status?"],
    ["help stauts", "did you mean status?"],
    ["valdiate a.yaml", "did you mean validate?"],
    ["pki int", "did you mean pki init?"],
    ["image list n1", "did you mean images list?"],
    ["clutser apply -f a.yaml", "did you mean cluster apply?"],
    ["volme restore n1 shop/db", "did you mean volume restore?"],
    ["backup ls n1", "did you mean backup list?"],
    ["unlock n1 data", "did you mean luks unlock?"],
    ["get events n1", "did you mean events?"],
    ["describe n1", "did you mean status?"],
    ["logs n1 --folow", "did you mean --follow?"],
    ["apply n1 -file a.yaml", "did you mean --file?"],
    ["health -n n1", "give the node as an argument after the command: cctl health ADDR"],
    ["logs n1 --tail 5", "did you mean --lines?"],
    ["status n1 -f", "did you mean --watch?"],
    ["apply n1 node.yaml", "did you mean --file node.yaml?"],
    ["status n1,n2", "separate nodes with spaces, not commas"],
    ["frobnicate", "cctl --help"],
    ["reboot n1 --sideways", "cctl reboot --help"],
  ])("%s: %s", async (line, hint) => {
    const result = await cctl(fakeHost(), line.split(" "));
    expect([result.status, result.err.split("\n")[1]]).toEqual([2, `  hint: ${hint}`]);
  });
});

describe("pki", () => {
  test("init creates the CA and an admin certificate, and refuses to run twice", async () => {
    const host = fakeHost();
    const first = await cctl(host, ["pki", "init"]);
    expect(first.err).toBe("");
    expect(first.status).toBe(0);
    expect(host.node("/home/ann/.corium/operator-ca.key")?.mode).toBe(0o600);
    const before = host.text("/home/ann/.corium/operator-ca.key");
    const again = await cctl(host, ["pki", "init"]);
    expect(again.status).toBe(1);
    expect(again.err).toStartWith("cctl: an operator CA already exists in /home/ann/.corium\n  hint: ");
    expect(host.text("/home/ann/.corium/operator-ca.key")).toBe(before ?? "");
    const certificate = new X509Certificate(host.text("/home/ann/.corium/client.crt") ?? "");
    expect(certificate.subject.split("\n").sort()).toEqual(["CN=ann", "O=corium:admin"]);
    expect(
      certificate.verify(new X509Certificate(host.text("/home/ann/.corium/operator-ca.pem") ?? "").publicKey),
    ).toBe(true);
  });

  test("init does not overwrite a CA key whose certificate is missing", async () => {
    const host = fakeHost();
    host.put("/home/ann/.corium/operator-ca.key", "PRIVATE", { mode: 0o600 });
    expect((await cctl(host, ["pki", "init"])).status).toBe(1);
    expect(host.text("/home/ann/.corium/operator-ca.key")).toBe("PRIVATE");
  });

  test("issue --to requires an explicit --role", async () => {
    const host = fakeHost();
    await cctl(host, ["pki", "init"]);
    const result = await cctl(host, ["pki", "issue", "--to", "/tmp/bob", "--name", "bob"]);
    expect(result.status).toBe(2);
    expect(result.err).toContain("pass --role readonly|operator|admin");
  });

  test("issue --to creates a store for another operator, without the CA key", async () => {
    const host = fakeHost();
    await cctl(host, ["pki", "init"]);
    const argv = ["pki", "issue", "--to", "/tmp/bob", "--name", "bob", "--role", "readonly", "--lifetime", "12h"];
    const issued = await cctl(host, argv);
    expect(issued.err).toBe("");
    expect(host.paths("/tmp/bob/")).toEqual(["/tmp/bob/client.crt", "/tmp/bob/client.key", "/tmp/bob/operator-ca.pem"]);
    const certificate = new X509Certificate(host.text("/tmp/bob/client.crt") ?? "");
    expect(certificate.subject).toContain("O=corium:readonly");
    expect(certificate.validToDate.getTime() - host.clock.nowMs()).toBeLessThanOrEqual(12 * 3_600_000);
    expect((await cctl(host, argv)).err).toStartWith("cctl: /tmp/bob/client.crt already exists");
  });

  test("no private key is ever printed", async () => {
    const host = fakeHost();
    const outputs = [
      await cctl(host, ["pki", "init"]),
      await cctl(host, ["pki", "show"]),
      await cctl(host, ["pki", "show", "-o", "json"]),
    ];
    for (const { out, err } of outputs) expect(out + err).not.toContain("PRIVATE KEY");
    expect(JSON.parse(outputs[2]?.out ?? "")).toMatchObject({ store: "/home/ann/.corium", nodes: [] });
  });

  test("warns before the client certificate expires, then reports the expiry as the cause of failure", async () => {
    const host = fakeHost();
    await cctl(host, ["pki", "init"]);
    host.put(
      "/home/ann/.corium/config.yaml",
      `nodes:\n  127.0.0.1:1:\n    fingerprint: SHA256:${"A".repeat(43)}\n    name: node1\n`,
    );
    host.setNow(host.clock.nowMs() + 80 * 86_400_000);
    const warned = await cctl(host, ["status", "node1"]);
    expect(warned.err).toStartWith("cctl: warning: your client certificate expires on ");
    expect(warned.err).toContain("cctl: node1 (127.0.0.1:1) refused the connection\n");
    expect(warned.status).toBe(3);
    host.setNow(host.clock.nowMs() + 20 * 86_400_000);
    const refused = await cctl(host, ["status", "node1"]);
    expect(refused.err).toStartWith("cctl: your client certificate expired on ");
    expect(refused.status).toBe(4);
  });
});

describe("enroll", () => {
  test("sends nothing without --fingerprint or a terminal to confirm the fingerprint", async () => {
    const host = fakeHost();
    await cctl(host, ["pki", "init"]);
    const result = await cctl(host, ["enroll", "127.0.0.1:1", "--code", "ABCD-EFGH", "--yes"]);
    expect(result.err).toStartWith(
      "cctl: the fingerprint needs confirmation and there is no terminal; nothing was sent\n",
    );
    expect(result.status).toBe(2);
  });
});
