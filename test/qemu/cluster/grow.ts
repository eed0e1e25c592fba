/** Two controllers gain a third, and the three another VRRP password, while pods talk and a client calls the shared address. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { openCaller } from "../harness/caller.ts";
import { addressesOf, prepareMember } from "../harness/cluster.ts";
import { cutMoments } from "../harness/cut-moments.ts";
import { synchronizeClock } from "../harness/inside.ts";
import { describeCounts, layPod, withoutLoss } from "../harness/pings.ts";
import {
  claim,
  CONTROLLERS,
  directory,
  document,
  etcdMembers,
  eventually,
  image,
  joining,
  layToken,
  LONG_MS,
  member,
  members,
  on,
  operator,
  site,
  SLOW_MS,
  VIP,
} from "./fleet.ts";

const THIRD = 13;
const NAMES = CONTROLLERS.map((number) => `n${number}`);
const AT_REST = 25;

/** How far a first boot has come, as a shell sees it. A cut comes up to two seconds after its mark. */
const MARKS = [
  "systemctl is-active corium-bootstrap | grep -q activ",
  "grep -qx n13 /etc/hostname",
  "test -e /etc/k0s/k0s.yaml",
  "test -e /etc/systemd/system/k0scontroller.service",
  "systemctl -q is-active k0scontroller",
  "test -e /var/lib/k0s/pki/ca.crt",
  "test -e /var/lib/k0s/etcd",
  "ss -Hltn sport = :2380 | grep -q .",
  "ss -Hltn sport = :6443 | grep -q .",
  "k0s kubectl get --raw /readyz",
];

/** From a pod of n11 to one of n12. */
async function whilePodsTalk(what: string, work: () => Promise<unknown>): Promise<void> {
  const lay = (own: number, other: number) =>
    on(own, `${layPod(own)}; ip route add 10.244.${other}.0/24 via ${member(other).address}`);
  await Promise.all([lay(11, 12), lay(12, 11)]);
  try {
    await withoutLoss(`${what}, between two pods`, member(11).vm().shell, "10.244.12.2", work);
  } finally {
    for (const own of [11, 12])
      await on(own, `ip link delete veth-pod; ip netns delete pod; ip route flush root 10.244/16`);
  }
}

/** Calls that restarts of k0s cost are counted and printed; before and after, none may be lost. */
async function whileClientCalls(what: string, work: () => Promise<unknown>): Promise<void> {
  const { calls, close } = await openCaller(site.lanPort, `${site.network}.251`, VIP, 6443);
  const acceptedAfter = (count: number): Promise<number> =>
    eventually("an accepted call", async () =>
      calls.lastIndexOf(true) >= count ? calls.lastIndexOf(true) : undefined,
    );
  try {
    const began = await acceptedAfter(AT_REST);
    await work();
    const ended = await acceptedAfter(calls.length);
    const last = await acceptedAfter(ended + AT_REST);
    const between = (from: number, to: number) => ({
      sent: to - from,
      lost: calls.slice(from, to).filter((isAccepted) => !isAccepted).length,
    });
    const counts = { before: between(0, began), during: between(began, ended), after: between(ended, last) };
    process.stdout.write(`${what}, calls to the shared address: ${describeCounts(counts)}\n`);
    expect([counts.before.lost, counts.after.lost]).toEqual([0, 0]);
    expect(counts.during.lost).toBeLessThan(counts.during.sent);
  } finally {
    close();
  }
}

async function expectOneHolder(): Promise<void> {
  const holds = await Promise.all(members.map(async (each) => (await addressesOf(each)).includes(VIP)));
  expect(holds.filter(Boolean)).toHaveLength(1);
}

async function joinUnderCuts(): Promise<void> {
  const third = member(THIRD);
  let isJoining = true;
  // What the manual tells an operator whose join was cut off in etcd; it takes nobody out who works.
  const freeing = (async () => {
    for (await Bun.sleep(30_000); isJoining; await Bun.sleep(30_000)) {
      const said = JSON.stringify((await operator.status("n11"))?.health);
      if (said?.includes("free-member"))
        process.stdout.write(await operator.must(["free-member", "n11", "--yes"], SLOW_MS));
    }
  })();
  try {
    for (const { number, chance } of cutMoments()) {
      await third.vm().shell.must(`until ${MARKS[number]}; do sleep 0.3; done`, LONG_MS / 2);
      await Bun.sleep(2000 * chance);
      const said = third
        .vm()
        .console.text()
        .match(/^(phase|step): .*/gm)
        ?.at(-1);
      await third.kill();
      process.stdout.write(`cut after '${MARKS[number]}', at ${said}\n`);
      await third.start();
      await third.vm().shell.waitReady(LONG_MS);
      await synchronizeClock(third.vm().shell);
    }
    await operator.waitInService(third.name, LONG_MS / 2);
    await third.vm().shell.must("until k0s kubectl get --raw /readyz; do sleep 2; done", LONG_MS / 2);
  } finally {
    isJoining = false;
    await freeing;
  }
}

export async function thirdOneJoins(): Promise<void> {
  const text = document("controller", THIRD, joining("n13"));
  const third = await prepareMember(image, directory, { name: "n13", number: THIRD, site, document: text });
  members.push(third);
  await whilePodsTalk("a third controller", async () => {
    await whileClientCalls("a new peer", () =>
      operator.must(["cluster", "peers", "n11", "n12", "--add", third.address, "--yes"], LONG_MS),
    );
    await layToken(THIRD, 11);
    await third.start();
    await claim(third, text);
    await on(THIRD, "sync");
    await whileClientCalls("the join", joinUnderCuts);
  });
  for (const number of CONTROLLERS) expect(Object.keys(await etcdMembers(number)).toSorted()).toEqual(NAMES);
  await expectOneHolder();
}

export async function passwordRotates(): Promise<void> {
  const password = "r0tated!";
  writeFileSync(join(operator.directory, "vrrp.txt"), `${password}\n`);
  await whilePodsTalk("another password", () =>
    whileClientCalls("another password", async () => {
      const said = await operator.must(["cluster", "password", ...NAMES, "--file", "vrrp.txt", "--yes"], LONG_MS);
      expect(said).not.toContain(password);
    }),
  );
  for (const number of CONTROLLERS) await on(number, `grep -F 'auth_pass ${password}' /run/k0s/keepalived.conf`);
  await expectOneHolder();
}
