/** A node that is offered one broken release after another, and must roll back from each. */
import { expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { version as THIS_VERSION } from "../../../lib/core/version.ts";
import { NEXT_RELEASE_EDITS, type TestReleaseBundle, type TestReleaseChanges, buildTestRelease } from "./releases.ts";
import { SYSCTL_FILE_PATH, UPGRADE_TIMEOUT_MS, type UpgradeTestNode, openUpgradeTestNode } from "./upgraded-node.ts";

export interface ReleaseFault extends TestReleaseChanges {
  readonly name: string;
  /** A script to run on the node between staging and the trial boot. */
  readonly afterStaging?: string;
  readonly settle?: string;
  readonly reason: RegExp;
}

export interface RollbackTestNode extends UpgradeTestNode {
  readonly directory: string;
  /** Records the state to which every later rollback must return. */
  readonly recordState: () => Promise<void>;
  /** Builds a release that also renders a file differently and adds a database migration. */
  readonly build: (version: string, changes: TestReleaseChanges) => Promise<TestReleaseBundle>;
  readonly expectRolledBack: (bundle: TestReleaseBundle, reason: RegExp) => Promise<void>;
  /** Builds a release with the fault and upgrades to it, which takes two boots. */
  readonly expectRecoveryFrom: (fault: ReleaseFault) => Promise<void>;
  readonly close: () => Promise<void>;
}

export async function openRollbackTestNode(name: string): Promise<RollbackTestNode> {
  const directory = mkdtempSync(join(tmpdir(), `corium-${name}-`));
  const upgradeNode = await openUpgradeTestNode(name, directory);
  const { node, run, cctl, status, belongings, told } = upgradeNode;
  let before: object = {};
  let faultCount = 0;
  const readState = async (): Promise<object> => ({
    ...(await belongings()),
    sysctls: await run(`cat ${SYSCTL_FILE_PATH}`),
  });

  function build(version: string, { edits = [], files = {} }: TestReleaseChanges): Promise<TestReleaseBundle> {
    const editedFiles = new Set(edits.map(([file]) => file));
    return buildTestRelease(directory, version, {
      files,
      edits: [...NEXT_RELEASE_EDITS.filter(([file]) => !editedFiles.has(file)), ...edits],
    });
  }

  async function expectRolledBack({ release }: TestReleaseBundle, reason: RegExp): Promise<void> {
    expect(await readState()).toEqual(before);
    const now = await status();
    expect([now.running.version, now.target, now.previous]).toEqual([THIS_VERSION, undefined, undefined]);
    expect(now.failed[0]).toMatchObject({ digest: release.digest, reason: expect.stringMatching(reason) });
    expect(now.snapshots).toHaveLength(1);
    expect((await node.operations())[0]).toMatchObject({ kind: "upgrade", phase: "rolled-back" });
    const env: unknown = JSON.parse(await run("corium bootstate show"));
    expect(env).toMatchObject({ good: "A", primary: "A", state: { B: "fail" } });
  }

  return {
    ...upgradeNode,
    directory,
    build,
    expectRolledBack,
    async recordState() {
      before = await readState();
      expect(await status()).toMatchObject({ running: { version: THIS_VERSION }, failed: [] });
    },
    async expectRecoveryFrom(fault) {
      faultCount += 1;
      const bundle = await build(`2.${faultCount}.0-dev`, fault);
      if (fault.afterStaging !== undefined) {
        await node.operator.must(["upgrade", "node1", bundle.path, "--stage-only", "--yes"], UPGRADE_TIMEOUT_MS);
        await run(fault.afterStaging);
      }
      const result = await cctl("upgrade", bundle.path, "--yes", "--kubernetes", "--settle", fault.settle ?? "10m");
      expect([result.exitCode, result.stderr], await told(result)).toEqual([1, expect.stringMatching(fault.reason)]);
      await expectRolledBack(bundle, fault.reason);
    },
    async close() {
      await node.close();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
