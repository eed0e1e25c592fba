/**
 * Tests the npm installation methods by running the commands exactly as the docs give them. These tests need the npm
 * registry.
 */
// budget: 480 s
import { afterAll, afterEach, beforeEach, expect } from "bun:test";
import { lstatSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testNeeding } from "../runner/needs.ts";
import { daemonProgram } from "../support/daemon.ts";
import { blocksOf, commandsOf, readGuide, root } from "../support/guides.ts";
import { NODE_22, succeeded, type Workstation, workstation } from "./workstation.ts";

/** This timeout only catches hangs. */
const TIMEOUT_MS = 230_000;

const program = daemonProgram();
let machine: Workstation;

beforeEach(() => void (machine = workstation()));
afterEach(() => machine.remove());
afterAll(program.dispose);

const linesOf = (blocks: ReturnType<typeof blocksOf>): readonly string[] =>
  blocks
    .filter(({ kind }) => kind === "sh")
    .flatMap(commandsOf)
    .map((words) => words.join(" "));

testNeeding(
  [NODE_22, "git"],
  "the README's quick start builds and installs cctl from a fresh clone, and claims a real daemon from an empty home",
  async () => {
    const readme = await Bun.file(join(root, "README.md")).text();
    const section = readme.split(/^## /m).find((text) => text.startsWith("Your first node, in five minutes")) ?? "";
    const lines = linesOf(blocksOf("README.md", section));
    const first = lines.findIndex((line) => line.startsWith("cctl "));
    const clone = machine.clone();
    for (const line of lines.slice(0, first)) await succeeded(machine.install(line, clone));
    await succeeded(machine.type(`rm -rf ${clone}`));
    expect(await succeeded(machine.type("node --version; command -v cctl"))).toMatch(/^v22\.[^]*\/npm\/bin\/cctl\n$/);

    const document = blocksOf("README.md", readme).find(({ file }) => file === "node.yaml")?.text ?? "";
    writeFileSync(join(machine.home, "node.yaml"), document);
    program.build();
    const daemon = await program.start();
    const answers = [
      [/\[y\/N\] $/, "yes\r"],
      [/code[^\n]*: $/i, `${daemon.enrolment().code}\r`],
    ] as const;
    const shown = new Map<string | undefined, string>();
    for (const line of lines.slice(first)) {
      // Like any reader, the test substitutes its own node's address.
      const typed = line.replace("10.0.0.5", `127.0.0.1:${daemon.port}`);
      shown.set(line.split(" ")[1], await succeeded(machine.type(typed, answers)));
    }
    expect(shown.get("pki")).toContain(`${machine.home}/.corium`);
    expect(shown.get("enroll")).toContain(`is yours; it is known by ${daemon.fingerprint}`);
    const authority = /operator CA +(\S+)/.exec(shown.get("pki") ?? "")?.[1];
    expect(shown.get("status")).toMatch(/^node .*, provisioning\n/);
    expect(shown.get("status")).not.toContain("no document yet");
    expect(/^managed by +(\S+)$/m.exec(shown.get("status") ?? "")?.[1] ?? "nobody").toBe(authority ?? "");
  },
  TIMEOUT_MS,
);

testNeeding(
  [NODE_22, "git"],
  "installing from a git URL leaves a cctl that works after the clone is deleted",
  async () => {
    const line = linesOf(await readGuide("docs/install.md")).find((text) => text.includes("git+")) ?? "false";
    const clone = machine.clone();
    await succeeded(machine.install(line.replace(/git\+\S+/, `git+file://${clone}`)));
    await succeeded(machine.type(`rm -rf ${clone}`));
    const installed = join(machine.prefix, "lib/node_modules/corium");
    expect(lstatSync(installed).isDirectory()).toBe(true);
    expect(readdirSync(installed).toSorted()).toEqual(["LICENSE", "README.md", "out", "package.json"]);
    expect(await succeeded(machine.type("cctl pki init && cctl version"))).toMatch(
      /^operator CA [^]*\ncctl \d\S+-dev\n$/,
    );
  },
  TIMEOUT_MS,
);
