/** Tests which keys the backups of a restored cluster are encrypted to. */
import { expect, test } from "bun:test";
import { withDocumentField } from "../../config/edit/with-field.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { unwrap } from "../support/unwrap.ts";
import { APPLY_COMMAND, writeClusterFile } from "./cluster-file.ts";
import { backUpCluster, replaceMachines } from "./lost-site.ts";
import { runProcess } from "./process.ts";
import { createRunningCluster } from "./running-cluster.ts";

const [bob, eve] = [await generateBackupKeyPair(), await generateBackupKeyPair()];

test.each([
  ["the backup's list if the file has none", undefined],
  ["the file's list, even if the operator cannot open it", [eve.recipient]],
])(
  "a restore takes %s",
  async (_, inFile) => {
    const site = await createRunningCluster({});
    const apply = async (recipients: readonly unknown[] | undefined, flags = ""): Promise<void> => {
      writeClusterFile(site, site.file);
      const text = site.operator.text("cluster.yaml") ?? "";
      site.operator.put(
        "cluster.yaml",
        unwrap(withDocumentField(text, ["controllers", "backup", "recipients"], recipients)),
      );
      const { status, output } = await runProcess(site, `${APPLY_COMMAND} --yes${flags}`);
      expect(status, output).toBe(0);
    };
    await backUpCluster(site, site.file);
    const backedUp = [site.file.backupRecipient ?? "", bob.recipient];
    await apply(backedUp);
    await backUpCluster(site, site.file);
    await replaceMachines(site, site.file.entries);
    await apply(inFile, " --restore --powered-off m1");
    expect([...site.cluster.etcd][0]?.stored?.document.backup?.recipients).toEqual(inFile ?? backedUp);
  },
  120_000,
);
