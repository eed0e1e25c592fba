/**
 * A fake workload for measuring packet loss: a network namespace that pings five times a second. The simulator runs no
 * real pods.
 */
import type { GuestShell } from "../../../sandbox/qemu/shell.ts";

const TIMEOUT_MS = 300_000;
const LOG = "/run/pings";
const BASELINE_PINGS = 25;

export interface PacketLossCount {
  readonly sent: number;
  readonly lost: number;
}

export interface PacketLossByPhase {
  readonly before: PacketLossCount;
  readonly during: PacketLossCount;
  readonly after: PacketLossCount;
}

export const formatPacketLoss = (counts: PacketLossByPhase): string =>
  `lost ${(["before", "during", "after"] as const).map((when) => `${counts[when].lost} of ${counts[when].sent} ${when}`).join(", ")}`;

/**
 * Returns a script that creates the network namespace `pod` at 10.244.NUMBER.2, routed by the node. It does not survive
 * a reboot.
 */
export const renderFakePodScript = (number: number): string => `set -e
  ip netns add pod; ip link add veth-pod type veth peer name eth0 netns pod
  ip address add 10.244.${number}.1/24 dev veth-pod; ip link set veth-pod up
  ip -n pod address add 10.244.${number}.2/24 dev eth0; ip -n pod link set eth0 up
  ip -n pod route add default via 10.244.${number}.1; echo 1 >/proc/sys/net/ipv4/ip_forward`;

/**
 * Counts lost pings before, during and after `work`. One ping process runs throughout, and each sequence number counts
 * once. Counting ends at a reply, so no packet is still in flight.
 */
export async function countPings(
  shell: GuestShell,
  target: string,
  work: () => Promise<unknown>,
): Promise<PacketLossByPhase> {
  const readReplySequences = async (): Promise<number[]> =>
    [...(await shell.must(`grep 'bytes from' ${LOG}`, TIMEOUT_MS)).matchAll(/icmp_seq=(\d+)/g)].map(([, n]) =>
      Number(n),
    );
  const waitForReplies = async (replyCount: number): Promise<number> => {
    const count = `$(grep -c 'bytes from' ${LOG})`;
    await shell.must(`n=$((${count} + ${replyCount})); until [ ${count} -ge $n ]; do sleep 1; done`, TIMEOUT_MS);
    return Math.max(...(await readReplySequences()));
  };
  await shell.must(
    `until ip netns exec pod ping -c 1 -W 5 ${target}; do sleep 1; done
     : >${LOG}; systemd-run -q -u pings -p StandardOutput=append:${LOG} ip netns exec pod ping -n -i 0.2 ${target}`,
    TIMEOUT_MS,
  );
  try {
    const began = await waitForReplies(BASELINE_PINGS);
    await work();
    const ended = await waitForReplies(1);
    const last = await waitForReplies(BASELINE_PINGS);
    const numbers = [...new Set(await readReplySequences())];
    const between = (from: number, to: number): PacketLossCount => ({
      sent: to - from,
      lost: to - from - numbers.filter((each) => each > from && each <= to).length,
    });
    return { before: between(0, began), during: between(began, ended), after: between(ended, last) };
  } finally {
    await shell.run("systemctl stop pings", TIMEOUT_MS);
  }
}

/** Prints the counts, and throws if a packet was lost. */
export async function expectNoPingLoss(what: string, ...args: Parameters<typeof countPings>): Promise<void> {
  const counts = await countPings(...args);
  const line = `${what}: ${formatPacketLoss(counts)}`;
  if (Object.values(counts).some(({ lost }) => lost > 0)) throw new Error(line);
  process.stdout.write(`${line}\n`);
}
