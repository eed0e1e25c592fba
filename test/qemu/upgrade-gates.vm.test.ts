// budget: 5400 s
/** Tests that a node recovers unattended from releases that start, but do not pass the health gates. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { dirname, join } from "node:path";
import { writeSignedReleaseIndex } from "../../iso/publish.ts";
import { until } from "../../sandbox/until.ts";
import { type ReleaseFault, openRollbackTestNode } from "./harness/broken-releases.ts";
import { createTestCa, startTestHttpServer } from "./harness/http.ts";
import { NEXT_K0S_MINOR_EDITS } from "./harness/releases.ts";
import { UPGRADE_TIMEOUT_MS } from "./harness/upgraded-node.ts";

setDefaultTimeout(2 * UPGRADE_TIMEOUT_MS);

const K0S_DROP_IN = "/usr/lib/systemd/system/k0scontroller.service.d/99-fault.conf";

const FAULTS: readonly ReleaseFault[] = [
  {
    name: "the overlay never comes up",
    files: { "/usr/lib/modprobe.d/fault.conf": "install wireguard /bin/false\n" },
    settle: "4m",
    reason: /gate A timed out 240 s after boot: .*wg0 is down or has no address/,
  },
  {
    name: "the machine hangs soon after k0s has started",
    files: {
      // The delay lets gate B report once, and is shorter than the minute for which the gate wants a steady k0s.
      [K0S_DROP_IN]:
        "[Service]\nExecStartPre=/usr/bin/systemd-run --on-active=55 --timer-property=AccuracySec=1 /usr/lib/corium/hang\n",
      // Freezes everything that could roll the node back: the trial unit, the daemon and PID 1.
      "/usr/lib/corium/hang": `#!/bin/sh
cd /sys/fs/cgroup
for each in system.slice/system-corium*trial.slice system.slice/corium-apid.service init.scope; do
  echo 1 >"$each/cgroup.freeze"
done
`,
    },
    reason: /the machine rebooted during the trial boot .*, last status: gate B/,
  },
  {
    name: "the next minor version of k0s spoils its datastore",
    edits: NEXT_K0S_MINOR_EDITS,
    files: {
      [K0S_DROP_IN]:
        "[Service]\nRestartSec=1\nExecStart=\nExecStart=/bin/sh -c 'echo spoilt >/var/lib/k0s/db/state.db; exit 1'\n",
    },
    // The reason must not quote "no way", which the first test's k0s logged in an earlier boot.
    reason: /k0s is crash-looping(?!: no way)/,
  },
];

const node = await openRollbackTestNode("upgrade-gates");
const { directory, start, run, cctl, status, told } = node;
afterAll(() => node.close());

const authority = await createTestCa();
const source = startTestHttpServer({ directory: join(directory, "3.0.0-dev/out"), tls: await authority.server() });
afterAll(() => source.stop());

beforeAll(async () => {
  await start(`upgrades: { automatic: apply, schedule: "2099-01-01 04:00", source: { url: "${source.url}" } }\n`);
  await run(`for each in /etc /var/lib/corium/etc; do echo '${authority.cert}' >$each/corium/site-ca.pem; done; sync`);
  await node.recordState();
}, UPGRADE_TIMEOUT_MS);

test("k0s crash-loops after an automatic upgrade: the node rolls back unattended and reports why", async () => {
  const loop = "[Service]\nRestartSec=1\nExecStart=\nExecStart=/bin/sh -c 'echo Error: no way; exit 1'\n";
  const bundle = await node.build("3.0.0-dev", { files: { [K0S_DROP_IN]: loop } });
  writeSignedReleaseIndex([dirname(bundle.path)], Date.now());
  await run("systemctl start corium-upgrade.service");
  const hasRolledBack = async () => (await status()).failed.some(({ digest }) => digest === bundle.release.digest);
  await until("the node to be back", hasRolledBack, { limitMs: UPGRADE_TIMEOUT_MS, everyMs: 20_000 }).catch(
    async (error: unknown) => {
      throw new Error(await told(await cctl("status")), { cause: error });
    },
  );
  expect(source.requests).toContain("GET /corium-3.0.0-dev-amd64.raucb.pieces");
  await node.expectRolledBack(bundle, /k0s is crash-looping: no way/);
});

for (const fault of FAULTS)
  test(`${fault.name}: the node rolls back unattended and reports why`, () => node.expectRecoveryFrom(fault));
