// budget: 5400 s
/** Tests that a node recovers unattended from releases that do not boot, or whose own program does not start. */
import { afterAll, beforeAll, setDefaultTimeout, test } from "bun:test";
import { type ReleaseFault, openRollbackTestNode } from "./harness/broken-releases.ts";
import { buildMigrationsEdit } from "./harness/releases.ts";
import { UPGRADE_TIMEOUT_MS } from "./harness/upgraded-node.ts";

setDefaultTimeout(2 * UPGRADE_TIMEOUT_MS);

const NO_BOOT = /did not boot far enough to start Corium/;

const FAULTS: readonly ReleaseFault[] = [
  { name: "the kernel panics", files: { "/usr/lib/systemd/systemd": "#!/bin/sh\nexit 1\n" }, reason: NO_BOOT },
  {
    name: "the initramfs finds no root",
    afterStaging: "dd if=/dev/zero of=/dev/disk/by-partlabel/corium-root-b bs=1M count=1 conv=fsync",
    reason: NO_BOOT,
  },
  {
    name: "the daemon dies at its start",
    edits: [
      [
        "supervisor/server/serve.main.ts",
        "const options = parseServeOptions(argv);",
        'const options = JSON.parse("no options");',
      ],
    ],
    reason: /the API daemon is crash-looping: corium: internal error/,
  },
  {
    name: "a migration throws",
    edits: [buildMigrationsEdit("ALTER TABLE absent ADD COLUMN n INTEGER")],
    reason: /its program failed: the node's database cannot be opened: no such table: absent/,
  },
];

const node = await openRollbackTestNode("upgrade-faults");
afterAll(() => node.close());

beforeAll(async () => {
  await node.start();
  await node.recordState();
}, UPGRADE_TIMEOUT_MS);

for (const fault of FAULTS)
  test(`${fault.name}: the node rolls back unattended and reports why`, () => node.expectRecoveryFrom(fault));
