/** Three controllers and one `cctl upgrade`. */
import { expect } from "bun:test";
import { buildRelease, type Bundle, NEXT } from "../harness/releases.ts";
import {
  answers,
  CONTROLLERS,
  directory,
  eventually,
  holderOnWire,
  LONG_MS,
  member,
  on,
  operator,
  VIP,
  wire,
} from "./fleet.ts";

const NAMES = CONTROLLERS.map((number) => `n${number}`);
/** On a node that has this file, the next release's k0s does not start. */
const MISFIT = "/var/misfit";

let built: Promise<Bundle> | undefined;
const next = (): Promise<Bundle> =>
  (built ??= buildRelease(directory, "0.2.0-dev", {
    edits: NEXT,
    files: {
      "/usr/lib/systemd/system/k0scontroller.service.d/99-misfit.conf": `[Service]\nRestartSec=1\nExecStartPre=/usr/bin/test ! -e ${MISFIT}\n`,
    },
  }));

/** The pod of a CNI writes its file at each start, and a Node that is not Ready again fails its trial. */
async function layCniAtEachBoot(): Promise<void> {
  const unit = "[Service]\nType=oneshot\nExecStart=cp -r /var/lib/corium/etc/cni /etc/\n";
  for (const number of CONTROLLERS) {
    await member(number).lay("systemd/system/site-cni.service", unit);
    await member(number).lay("systemd/system/multi-user.target.d/site-cni.conf", "[Unit]\nWants=site-cni.service\n");
    await on(number, "sync");
  }
}

/** A bundle that failed in the case before is taken all the same. */
async function upgradeAll() {
  const flags = ["--yes", "--retry-failed", "--settle", "30m", "--output", "json"];
  const ran = await operator.cctl(["upgrade", ...NAMES, (await next()).path, ...flags], 2 * LONG_MS);
  process.stdout.write(ran.stderr);
  const turns = JSON.parse(ran.stdout) as readonly { readonly node: string; readonly outcome: string }[];
  return { exitCode: ran.exitCode, outcomes: turns.map(({ outcome }) => outcome).toSorted() };
}

const bootIds = (): Promise<string[]> =>
  Promise.all(CONTROLLERS.map((number) => on(number, "cat /proc/sys/kernel/random/boot_id")));

/** Healthy on that release, nobody cordoned, and the Lease given back. */
async function expectAtRestOn(version: string): Promise<void> {
  for (const name of NAMES) {
    const { upgrade } = await eventually(`${name} to be healthy`, async () => {
      const found = await operator.status(name);
      return found?.health.verdict === "healthy" ? found : undefined;
    });
    expect([name, upgrade?.running.version]).toEqual([name, version]);
  }
  expect(await on(11, "k0s kubectl get nodes")).not.toContain("SchedulingDisabled");
  expect(await on(11, "k0s kubectl get lease corium-upgrade -n kube-system -o json")).toContain('"holderIdentity": ""');
}

/** Does the work while the address is asked for ten times a second, and prints how long nobody answered. */
async function askingForAddress<T>(work: () => Promise<T>): Promise<T> {
  wire.clear();
  const stop = wire.ask(VIP, "192.168.77.250", 100);
  try {
    return await work();
  } finally {
    stop();
    const gaps = answers().flatMap(({ atMs, mac }, at, all) => {
      const earlier = all[at - 1];
      return earlier === undefined ? [] : [{ ms: Math.round(atMs - earlier.atMs), isChange: earlier.mac !== mac }];
    });
    const longest = (isChange: boolean): number =>
      gaps.reduce((most, gap) => (gap.isChange === isChange ? Math.max(most, gap.ms) : most), 0);
    process.stdout.write(
      `the address was silent for ${longest(true)} ms at a change of its holder, else ${longest(false)} ms\n`,
    );
  }
}

/** While this one's firmware runs, another holds the address, and its etcd has a quorum. */
async function servedWithout(number: number): Promise<boolean> {
  const { console: screen } = member(number).vm();
  screen.skip();
  await screen.expect(/reboot: Restarting system/, 2 * LONG_MS);
  const mac = await holderOnWire();
  const holder = CONTROLLERS.find((each) => member(each).mac === mac) ?? number;
  return holder !== number && (await on(holder, "k0s kubectl get --raw /readyz || true")) === "ok";
}

export async function firstOneFails(): Promise<void> {
  await layCniAtEachBoot();
  for (const number of CONTROLLERS) await on(number, `touch ${MISFIT}; sync`);
  const before = await bootIds();
  expect(await askingForAddress(upgradeAll)).toEqual({ exitCode: 1, outcomes: ["back", "untouched", "untouched"] });
  await expectAtRestOn("0.1.0-dev");
  expect((await bootIds()).filter((id) => before.includes(id))).toHaveLength(2);
  for (const number of CONTROLLERS) await on(number, `rm ${MISFIT}; sync`);
}

export async function allAreUpgraded(): Promise<void> {
  await layCniAtEachBoot();
  const served = Promise.all(CONTROLLERS.map(servedWithout));
  served.catch(() => undefined);
  expect(await askingForAddress(upgradeAll)).toEqual({ exitCode: 0, outcomes: ["good", "good", "good"] });
  expect(await served).toEqual([true, true, true]);
  await expectAtRestOn("0.2.0-dev");
}
