/** Tests which completion candidates cctl returns. test/terminal.test.ts presses Tab in real shells. */
import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";

const nodeEntryYaml = (address: string, letter: string, name?: string): string =>
  `  ${address}:\n    fingerprint: SHA256:${letter.repeat(43)}\n${name === undefined ? "" : `    name: ${name}\n`}`;

async function completionsFor(line: string): Promise<string> {
  const host = fakeHost();
  const nodes = [
    nodeEntryYaml("10.0.0.1:7443", "A", "n1"),
    nodeEntryYaml("10.0.0.9:7443", "A"),
    nodeEntryYaml("10.0.0.2:7443", "B", "n2"),
    nodeEntryYaml("10.0.0.3:7443", "C", "two words; $HOME"),
  ];
  host.put("/home/ann/.corium/config.yaml", `nodes:\n${nodes.join("")}`);
  host.put("/home/ann/lab/config.yaml", `nodes:\n${nodeEntryYaml("10.0.1.1:7443", "D", "lab1")}`);
  host.put("/damaged/config.yaml", "nodes: [");
  const result = await runCctl(host, ["__complete", ...line.split(" ")]);
  expect([result.status, result.err]).toEqual([0, ""]);
  return result.out.replace(/\t.*/g, "").trim().replaceAll("\n", " ");
}

test.each([
  ["sta", "status"],
  ["-o json val", "validate"],
  ["luks ", "recovery unlock recovery-system unlock-system"],
  ["help pki in", "init"],
  ["status ", "n1 n2 10.0.0.3:7443"],
  ["status n1 n", "n2"],
  ["health n1 ", ""],
  ["logs -f n", "n1 n2"],
  ["apply n1 -f n", ":files"],
  ["apply n1 --file=", ":files"],
  ["time ", "set n1 n2 10.0.0.3:7443"],
  ["restart n1 k0sw", "k0sworker"],
  ["reboot n1 --d", "--dir"],
  ["status -o ", "text json yaml"],
  ["status --output=j", "--output=json"],
  ["upgrade n1 n", "n2"],
  ["upgrade n1 ./", ":files"],
  ["upgrade n1 --via n", "n1 n2"],
  ["validate ", ":files"],
  ["logs n1 --level w", "warning"],
  ["logs n1 --level=e", "--level=error"],
  ["logs n1 -u k", "k0scontroller k0sworker kernel"],
  ["restart n1 ", "k0scontroller k0sworker"],
  ["explain cluster.nam", "cluster.name"],
  ["completion z", "zsh"],
  ["disk replace n1 data --new ", ""],
  ["--dir ~/lab status ", "lab1"],
  ["status --dir=/damaged ", ""],
])("completes '%s' with: %s", async (line, expected) => {
  expect(await completionsFor(line)).toBe(expected);
});

test("pki revoke completes only names that are not revoked yet and are safe to insert in a shell", async () => {
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  for (const [at, name] of ["bob", "eve", "x y"].entries()) {
    const issued = await runCctl(host, ["pki", "issue", "--to", `/s${at}`, "--name", name, "--role", "readonly"]);
    expect(issued.status).toBe(0);
  }
  await runCctl(host, ["pki", "revoke", "eve", "--yes"]);
  expect((await runCctl(host, ["__complete", "pki", "revoke", ""])).out).toBe("bob\n");
  expect((await runCctl(host, ["__complete", "pki", "revoke", "--serial", ""])).out).toMatch(/^([0-9a-f]+\n){2}$/);
});
