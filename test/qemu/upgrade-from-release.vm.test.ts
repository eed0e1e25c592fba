// budget: 3600 s
/** Installs the image of an earlier release, and upgrades that node to this source tree (docs/development/testing.md). */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findEarlierReleaseImage } from "./harness/image.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { buildTestRelease } from "./harness/releases.ts";
import { UPGRADE_TIMEOUT_MS, createUpgradeDataDisks, wrapUpgradeTestNode } from "./harness/upgraded-node.ts";
import { buildReleasedImage } from "./harness/released-image.ts";

const image = findEarlierReleaseImage() ?? (await buildReleasedImage());

test(
  "a node of an earlier release upgrades, keeps its data, survives a power cut and takes a change",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "corium-earlier-"));
    const options = { name: "upgrade-from-release", disks: await createUpgradeDataDisks(directory) };
    const { node, start, run, cctl, status, belongings, told } = wrapUpgradeTestNode(
      await openSingleVmNode(image, options),
    );
    try {
      const next = await buildTestRelease(directory, "2.0.0-dev", {});
      await start();
      // This release renders its own files, so only the node's identity and data are compared with the earlier one's.
      const before = { ...(await belongings()), files: expect.any(Array) };
      const upgraded = await cctl("upgrade", next.path, "--yes");
      if (upgraded.exitCode !== 0) throw new Error(await told(upgraded));
      expect(await belongings()).toEqual(before);
      expect(await status()).toMatchObject({ running: { digest: next.release.digest }, failed: [] });
      expect(await run("nft list ruleset")).toContain("10.9.0.1");

      await node.cut();
      await node.switchOn();
      expect(await belongings()).toEqual(before);
      const changed = (await run("cat /etc/corium/config.yaml")).replace("swappiness: 7", "swappiness: 8");
      const file = node.file("changed.yaml", changed);
      await node.operator.must(
        ["apply", "node1", "--file", file, "--yes", "--confirm-within", "1h"],
        UPGRADE_TIMEOUT_MS,
      );
      await node.operator.must(["confirm", "node1"], UPGRADE_TIMEOUT_MS);
      expect(await run("cat /proc/sys/vm/swappiness")).toBe("8");
    } finally {
      await node.close();
      rmSync(directory, { recursive: true, force: true });
    }
  },
  3 * UPGRADE_TIMEOUT_MS,
);
