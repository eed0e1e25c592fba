/** Tests what happens to the remaining nodes when one fails, for the commands that change each node independently. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { runCommand } from "./run-command.ts";

setDefaultTimeout(120_000);

const ALL = "n1 n2 n3";
const labelOf = (node: string): string => `${node} (192.0.2.${node.slice(1)}:7443)`;

describe.each([
  ["access ssh add", "-f /eve.pub", "POST /v1/config", { status: "reconciled", keys: [expect.any(Object)] }],
  ["access ssh revoke", "-f /bob.pub", "POST /v1/config", { status: "reconciled", keys: [expect.any(Object)] }],
  ["pki rotate-ca", "--to /new-ca", "POST /v1/ca/rotate", { answer: expect.objectContaining({ operation: "op1" }) }],
])("%s", (words, flags, write, row) => {
  const line = `${words} ${ALL} ${flags} -o json`;

  test("changes the others if a node is unreachable, lists them, and exits with 3", async () => {
    const { status, writtenNodes, out, err } = await runCommand(line, { nodes: ["n1", "n3"] });
    expect([status, writtenNodes], err).toEqual([3, ["n1", "n3"]]);
    expect(JSON.parse(out)).toEqual(writtenNodes.map((node) => ({ node: labelOf(node), ...row })));
  });

  test("asks and prints nothing if no node is reachable", async () => {
    expect(await runCommand(line, { nodes: [] })).toMatchObject({ status: 3, out: "", beforeQuestion: undefined });
  });

  test("changes no node if the last one refuses the check", async () => {
    const run = await runCommand(line, { refusedRoute: "n3 POST /v1/config dry-run" });
    expect(run).toMatchObject({ status: 1, writes: [], changedFiles: [] });
    expect(JSON.parse(run.out)).toMatchObject({ reason: "refused" });
  });

  test("stops at a node that refuses the change, and reports the state of each node", async () => {
    const { status, writtenNodes, out, err } = await runCommand(line, { refusedRoute: `n2 ${write}` });
    expect([status, writtenNodes, JSON.parse(out)]).toMatchObject([1, ["n1", "n2"], { reason: "refused" }]);
    expect(err).toMatch(/n1 \S+ up to date\n {2}n2 \S+ failed\n {2}n3 \S+ unchanged/);
  });

  test("gives the node's own error if the command names only one", async () => {
    const { status, err } = await runCommand(`${words} n1 ${flags}`, { refusedRoute: `n1 ${write}` });
    expect([status, err]).toEqual([1, expect.stringContaining("refused")]);
    expect(err).not.toMatch(/n1 \S+ failed|stopped because|the same command again/);
  });

  test("starts no further node after Ctrl-C", async () => {
    expect(await runCommand(line, { interruptedAt: `n1 ${write}` })).toMatchObject({ status: 130, writes: [write] });
  });

  test("changes a node once that is named twice", async () => {
    const { status, writes } = await runCommand(`${words} n1 192.0.2.1 ${flags}`);
    // A revocation is also recorded on the other known nodes.
    expect([status, writes.filter((each) => each !== "POST /v1/ca/revoke")]).toEqual([0, [write]]);
  });
});

test("a dry run of access ssh prints the plan for the others if a node is unreachable, and exits with 3", async () => {
  const { status, out } = await runCommand(`access ssh add ${ALL} -f /eve.pub --dry-run -o json`, { nodes: ["n3"] });
  expect([status, JSON.parse(out)]).toMatchObject([3, [{ node: labelOf("n3"), status: "planned" }]]);
});

test("pki rotate-ca gives the new store the nodes after the question and before the first rotation", async () => {
  const line = `pki rotate-ca ${ALL} --to /new-ca`;
  expect((await runCommand(line, { reply: "n" })).changedFiles).toEqual([]);
  const { changedFiles } = await runCommand(line, { silentFrom: "the response to the main write" });
  expect(changedFiles).toContain("/new-ca/config.yaml");
});

test("pki rotate-ca stops at a node that does not accept the new CA's certificate", async () => {
  const run = await runCommand(`pki rotate-ca ${ALL} --to /new-ca`, { refusedRoute: "n1 GET /v1/operations/op1" });
  expect(run).toMatchObject({ status: 1, writtenNodes: ["n1"], err: expect.stringContaining("cctl cancel n1") });
});

describe("backup run", () => {
  const line = "backup run -f /cluster.yaml -o json";

  test("asks nothing, goes on after a failure, and lists only the machines with a backup as changed", async () => {
    const { out, ...run } = await runCommand(line, { refusedRoute: "n2 POST /v1/backup" });
    expect(run).toMatchObject({ status: 1, beforeQuestion: undefined, writtenNodes: ["n1", "n2", "n3"] });
    const machine = { health: expect.any(Object), drift: { state: "in-sync", reasons: [] } };
    const backedUp = { ...machine, backup: expect.stringContaining(".age") };
    expect(JSON.parse(out)).toEqual({
      status: "failed",
      error: expect.objectContaining({ code: "refused", message: "failed to back up n2" }),
      changes: ["n1", "n3"].map((node) => ({ node, changes: ["control plane backed up"] })),
      machines: [
        { name: "n1", ...backedUp },
        { name: "n2", ...machine },
        { name: "n3", ...backedUp },
      ],
    });
  });

  test("backs up the others if a name is unknown", async () => {
    expect(await runCommand("backup run n9 n1")).toMatchObject({ status: 1, writtenNodes: ["n1"] });
  });

  test("starts no further machine after Ctrl-C, and reports that rather than an earlier failure", async () => {
    const { status, writtenNodes, out } = await runCommand(line, {
      refusedRoute: "n1 POST /v1/backup",
      interruptedAt: "n2 POST /v1/backup",
    });
    expect([status, writtenNodes]).toEqual([130, ["n1", "n2"]]);
    expect(JSON.parse(out)).toMatchObject({ error: { code: "interrupted", message: "failed to back up n1, n2, n3" } });
  });

  test("prints only the backup's name for a single node", async () => {
    expect(JSON.parse((await runCommand("backup run n1 -o json")).out)).toEqual({ name: expect.any(String) });
  });
});
