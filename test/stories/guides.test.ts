/**
 * Runs every command in the guides, in order. cctl talks to a story node in place of the guides' address, and `corium`
 * runs unmodified. test/installed covers the installation commands.
 * test/qemu/netboot-cluster.vm.test.ts runs the commands that boot machines over the network.
 */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { parseBlockCommands, guidePaths, readGuideCodeBlocks, repositoryRoot } from "../support/guides.ts";
import { runCctl } from "../support/run-cctl.ts";
import { type StoryNode, activeFakeUnit, startStoryNode } from "./story-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const shownAddress = "10.0.0.5";

let node: StoryNode;
let operator: FakeHost;
let directory: string;

beforeEach(async () => {
  node = await startStoryNode();
  operator = fakeHost({ nowMs: Date.now() });
  directory = mkdtempSync(join(tmpdir(), "corium-guide-"));
});
afterEach(async () => {
  await node.close();
  rmSync(directory, { recursive: true });
});

function save(name: string, text: string): void {
  operator.put(name, text);
  writeFileSync(join(directory, name), text);
}

async function corium(argv: readonly string[]): Promise<{ status: number; all: string }> {
  const child = Bun.spawn([process.execPath, join(repositoryRoot, "main.ts"), ...argv], {
    cwd: directory,
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
  const [out, err, status] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  return { status, all: out + err };
}

/** Returns the replies that a reader would give to a command's prompts. */
const answersTo = (word: string | undefined): readonly string[] => (word === "enroll" ? ["yes", node.code()] : ["yes"]);

/** Enrolls the node for a guide that states it starts with an enrolled node, as after docs/guides/install-a-node.md. */
async function enrollNode(): Promise<void> {
  const code = node.code();
  await runCctl(operator, ["pki", "init"]);
  const argv = ["enroll", node.address, "--code", code, "--fingerprint", node.fingerprint, "--name", "node1"];
  expect((await runCctl(operator, argv)).status).toBe(0);
  save("node.yaml", "role: single\nnode:\n  name: node1\n");
  node.bootstrap("role: single\nnode:\n  name: node1\n");
  save(
    "node.yaml",
    "role: single\nnode:\n  name: node1\nupgrades:\n  automatic: download\n  source: { url: https://localhost/corium }\n",
  );
}

/** `diff` exits 5 when it finds a difference, which it always does in the guides. */
const expectedStatus = (argv: readonly string[]): number => (argv[0] === "diff" ? 5 : 0);

describe("the commands in the guides work", () => {
  for (const page of guidePaths) {
    test(page, async () => {
      const text = await Bun.file(join(repositoryRoot, page)).text();
      if (text.includes("enrolled as `node1`")) await enrollNode();
      let count = 0;
      for (const block of await readGuideCodeBlocks(page)) {
        if (block.kind === "yaml" && block.file !== undefined) save(block.file, block.text);
        for (const [program, ...argv] of block.kind === "sh" ? parseBlockCommands(block) : []) {
          const line = [program, ...argv].join(" ");
          const typed = argv.map((word) => word.replace(shownAddress, node.address));
          const answers = answersTo(argv[0]);
          const result = program === "corium" ? await corium(argv) : await runCctl(operator, typed, { answers });
          const location = `${page}:${block.line}: ${line}`;
          expect([location, result.status === expectedStatus(argv) ? "" : result.all]).toEqual([location, ""]);
          count += 1;
          // A real node bootstraps on its own once it is claimed with a document.
          if (argv[0] === "enroll") node.bootstrap(operator.text("node.yaml") ?? "");
        }
      }
      expect(count).toBeGreaterThan(2);
    });
  }
});

test("the cron job of the monitoring guide sends mail only for a problem, also one with its own certificate", async () => {
  const guide = await Bun.file(join(repositoryRoot, "docs/guides/monitoring.md")).text();
  const argv = /report=\$\(cctl (.*)\) \|\| echo "\$report"$/m.exec(guide)?.[1]?.split(" ") ?? [];
  const issuedMs = operator.clock.nowMs();
  const readMail = async (day: number): Promise<string> => {
    operator.setNow(issuedMs + day * 86_400_000);
    const { status, err, all } = await runCctl(operator, argv);
    return status === 0 ? err : all;
  };
  await enrollNode();
  await runCctl(operator, "pki issue --to monitor --name cron --role readonly --lifetime 365d".split(" "));
  expect(await readMail(350)).toBe("");
  expect(await readMail(352)).toContain("your client certificate expires on");
  expect(await readMail(366)).toContain("your client certificate expired on");
  node.machine.unitTable.set("k0scontroller.service", { ...activeFakeUnit, activeState: "failed" });
  node.services.status.invalidate();
  expect(await readMail(0)).toContain("k0scontroller.service is not active");
});
