// budget: 5400 s
/**
 * Tests that a node recovers unattended from releases that are broken in various ways, and from power loss. Every
 * release renders a file differently and adds a database migration. Each case takes two boots.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { writeSignedReleaseIndex } from "../../iso/publish.ts";
import { version as THIS_VERSION } from "../../lib/core/version.ts";
import { until } from "../../sandbox/until.ts";
import { testSeed } from "../support/seed.ts";
import { createTestCa, startTestHttpServer } from "./harness/http.ts";
import { bootInterruptedUpgrades, selectCutsToBoot } from "./harness/boot-interrupted-upgrade.ts";
import { INTERRUPTED_UPGRADE_OUTCOMES, checkInterruptedUpgrades } from "./harness/power-loss-upgrade.ts";
import { loadOrRecordUpgrade } from "./harness/logged-upgrade.ts";
import { expectMirroredMinorUpgrade } from "./harness/mirrored-upgrade.ts";
import { chooseUpgradePowerLossPoints } from "./harness/upgrade-moments.ts";
import { readWriteLog } from "./harness/write-log.ts";
import {
  type TestReleaseBundle,
  buildTestRelease,
  type TestReleaseChanges,
  NEXT_RELEASE_EDITS,
  NEXT_K0S_MINOR_EDITS,
  buildMigrationsEdit,
} from "./harness/releases.ts";
import { openUpgradeTestNode, UPGRADE_TIMEOUT_MS, SYSCTL_FILE_PATH } from "./harness/upgraded-node.ts";

setDefaultTimeout(UPGRADE_TIMEOUT_MS);

const directory = mkdtempSync(join(tmpdir(), "corium-upgrade-faults-"));
const { node, start, run, cctl, status, belongings, told } = await openUpgradeTestNode("upgrade-faults", directory);
afterAll(async () => {
  await node.close();
  rmSync(directory, { recursive: true, force: true });
});

interface Fault extends TestReleaseChanges {
  readonly name: string;
  /** A script to run on the node between staging and the trial boot. */
  readonly afterStaging?: string;
  readonly settle?: string;
  readonly says: RegExp;
}

const UNITS = "/usr/lib/systemd/system";
const NO_BOOT = /did not boot far enough to start Corium/;

const K0S_LOOPS: Fault = {
  name: "k0s loops",
  files: {
    [`${UNITS}/k0scontroller.service.d/99-fault.conf`]:
      "[Service]\nRestartSec=1\nExecStart=\nExecStart=/bin/sh -c 'echo Error: no way; exit 1'\n",
  },
  says: /k0s is crash-looping: no way/,
};

const FAULTS: readonly Fault[] = [
  { name: "the kernel panics", files: { "/usr/lib/systemd/systemd": "#!/bin/sh\nexit 1\n" }, says: NO_BOOT },
  {
    name: "the initramfs finds no root",
    afterStaging: "dd if=/dev/zero of=/dev/disk/by-partlabel/corium-root-b bs=1M count=1 conv=fsync",
    says: NO_BOOT,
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
    says: /the API daemon is crash-looping: corium: internal error/,
  },
  {
    name: "a migration throws",
    edits: [buildMigrationsEdit("ALTER TABLE absent ADD COLUMN n INTEGER")],
    says: /its program failed: the node's database cannot be opened: no such table: absent/,
  },
  {
    name: "the overlay never comes up",
    files: { "/usr/lib/modprobe.d/fault.conf": "install wireguard /bin/false\n" },
    settle: "2m",
    says: /gate A timed out 120 s after boot: .*wg0 is down or has no address/,
  },
  {
    name: "the machine hangs half a minute after k0s has started",
    files: {
      [`${UNITS}/k0scontroller.service.d/99-fault.conf`]:
        "[Service]\nExecStartPre=/usr/bin/systemd-run --on-active=30 --timer-property=AccuracySec=1 /usr/lib/corium/hang\n",
      // Freezes everything that could roll the node back: the trial unit, the daemon and PID 1.
      "/usr/lib/corium/hang": `#!/bin/sh
cd /sys/fs/cgroup
for each in system.slice/system-corium*trial.slice system.slice/corium-apid.service init.scope; do
  echo 1 >"$each/cgroup.freeze"
done
`,
    },
    says: /the machine rebooted during the trial boot .*, last status: gate B/,
  },
  {
    name: "the next minor version of k0s spoils its datastore",
    edits: NEXT_K0S_MINOR_EDITS,
    files: {
      [`${UNITS}/k0scontroller.service.d/99-fault.conf`]:
        "[Service]\nRestartSec=1\nExecStart=\nExecStart=/bin/sh -c 'echo spoilt >/var/lib/k0s/db/state.db; exit 1'\n",
    },
    // The excluded text comes from another release, in an earlier boot.
    says: /k0s is crash-looping(?!: no way)/,
  },
];

const authority = await createTestCa();
const source = startTestHttpServer({ directory: join(directory, "3.0.0-dev/out"), tls: await authority.server() });
afterAll(() => source.stop());

let before: object = {};
const snapshotState = async (): Promise<object> => ({
  ...(await belongings()),
  sysctls: await run(`cat ${SYSCTL_FILE_PATH}`),
});

async function bringIntoService(): Promise<void> {
  await start(`upgrades: { automatic: apply, schedule: "2099-01-01 04:00", source: { url: "${source.url}" } }\n`);
  await run(`for each in /etc /var/lib/corium/etc; do echo '${authority.cert}' >$each/corium/site-ca.pem; done; sync`);
  before = await snapshotState();
  expect(await status()).toMatchObject({ running: { version: THIS_VERSION }, failed: [] });
}

function build(version: string, { edits = [], files = {} }: TestReleaseChanges): Promise<TestReleaseBundle> {
  const editedFiles = new Set(edits.map(([file]) => file));
  return buildTestRelease(directory, version, {
    files,
    edits: [...NEXT_RELEASE_EDITS.filter(([file]) => !editedFiles.has(file)), ...edits],
  });
}

async function expectRolledBack({ release }: TestReleaseBundle, reason: RegExp): Promise<void> {
  expect(await snapshotState()).toEqual(before);
  const now = await status();
  expect([now.running.version, now.target, now.previous]).toEqual([THIS_VERSION, undefined, undefined]);
  expect(now.failed[0]).toMatchObject({ digest: release.digest, reason: expect.stringMatching(reason) });
  expect(now.snapshots).toHaveLength(1);
  expect((await node.operations())[0]).toMatchObject({ kind: "upgrade", phase: "rolled-back" });
  const env: unknown = JSON.parse(await run("corium bootstate show"));
  expect(env).toMatchObject({ good: "A", primary: "A", state: { B: "fail" } });
}

async function expectRecoveryFrom(fault: Fault): Promise<void> {
  const bundle = await build(`0.2.${FAULTS.indexOf(fault)}-dev`, fault);
  if (fault.afterStaging !== undefined) {
    await node.operator.must(["upgrade", "node1", bundle.path, "--stage-only", "--yes"], UPGRADE_TIMEOUT_MS);
    await run(fault.afterStaging);
  }
  const result = await cctl("upgrade", bundle.path, "--yes", "--kubernetes", "--settle", fault.settle ?? "10m");
  expect([result.exitCode, result.stderr], await told(result)).toEqual([1, expect.stringMatching(fault.says)]);
  await expectRolledBack(bundle, fault.says);
}

async function expectRecoveryFromAutomaticUpgrade(): Promise<void> {
  const bundle = await build("3.0.0-dev", K0S_LOOPS);
  writeSignedReleaseIndex([dirname(bundle.path)], Date.now());
  await run("systemctl start corium-upgrade.service");
  const hasRolledBack = async () => (await status()).failed.some(({ digest }) => digest === bundle.release.digest);
  await until("the node to be back", hasRolledBack, { limitMs: UPGRADE_TIMEOUT_MS / 2, everyMs: 5000 }).catch(
    async (error: unknown) => {
      throw new Error(await told(await cctl("status")), { cause: error });
    },
  );
  expect(source.requests).toContain("GET /corium-3.0.0-dev-amd64.raucb.pieces");
  await expectRolledBack(bundle, K0S_LOOPS.says);
}

const BOOTS = process.env["CORIUM_UPGRADE_BOOTS"] ?? "one";

async function expectRecoveryFromPowerLoss(): Promise<void> {
  const seed = testSeed(20261225);
  const upgrade = await loadOrRecordUpgrade(process.env["CORIUM_UPGRADE_LOG"] ?? join(directory, "logged"));
  const log = readWriteLog(upgrade.log);
  const moments = chooseUpgradePowerLossPoints(upgrade, log, seed);
  const cuts = [...checkInterruptedUpgrades(upgrade, log, moments, directory)];
  for (const { name, state } of cuts) process.stdout.write(`${name}: ${state}\n`);
  expect(cuts.flatMap(({ name, problems }) => problems.map((problem) => `${name}: ${problem}`))).toEqual([]);
  expect(cuts).toHaveLength(60);
  expect(new Set(cuts.map(({ end }) => end))).toEqual(new Set(INTERRUPTED_UPGRADE_OUTCOMES));

  const withIgnoredFlushes = moments.map((moment) => ({ ...moment, ignoredFlushes: 12 }));
  const control = checkInterruptedUpgrades(upgrade, log, withIgnoredFlushes, directory).find(
    ({ problems }) => problems.length > 0,
  );
  expect(control, "a disk that ignores its last flushes is found out").toBeDefined();
  process.stdout.write(`with flushes ignored, ${control?.name}: ${control?.problems[0]}\n`);

  expect(await bootInterruptedUpgrades(upgrade, log, selectCutsToBoot(cuts, BOOTS, seed), directory)).toEqual([]);
}

const CASES = [
  [
    "the timer finds a release whose k0s loops: the node rolls back unattended and reports why",
    expectRecoveryFromAutomaticUpgrade,
  ],
  ...FAULTS.map(
    (fault) =>
      [`${fault.name}: the node rolls back unattended and reports why`, () => expectRecoveryFrom(fault)] as const,
  ),
] as const;

/** Each of these cases uses its own node. */
const STANDALONE_CASES = [
  [
    "after a power loss at each of 60 seeded points, the node is intact on one of the two releases",
    expectRecoveryFromPowerLoss,
  ],
  [
    "a mirrored system takes the next minor version of k0s after a backup, and its second disk boots it alone",
    () => expectMirroredMinorUpgrade(directory),
  ],
] as const;

describe("one node", () => {
  beforeAll(bringIntoService, UPGRADE_TIMEOUT_MS);
  afterAll(node.close);
  for (const [name, runCase] of CASES) test(name, runCase, 2 * UPGRADE_TIMEOUT_MS);
});
for (const [name, runCase] of STANDALONE_CASES) test(name, runCase, (BOOTS === "one" ? 2 : 30) * UPGRADE_TIMEOUT_MS);
