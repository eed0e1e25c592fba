/**
 * Three controllers, and mostly a worker, on one private segment. The test file that imports this has them to itself and calls
 * `testFounding` first; each test goes on with what the one before left.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { prepareMember, type Member, type Site } from "../harness/cluster.ts";
import { createTestCa, startServer } from "../harness/http.ts";
import { testImage } from "../harness/image.ts";
import { openOperator } from "../harness/node.ts";
import { freePort } from "../harness/vm.ts";
import { openWire, type Claim } from "../harness/wire.ts";
import { HANDOVER_BLOCKS } from "../harness/documents.ts";

export const VIP = "192.168.77.100";
export const CONTROLLERS = [11, 12, 13];
export const WORKER = 14;
/** Emulated machines beside each other: a kubectl may take a minute. */
export const SLOW_MS = 180_000;
export const LONG_MS = 2_400_000;
export const POLL_MS = 3_000;

export const KUBE_LEASES = "k0s kubectl get leases -n kube-node-lease -o json";

export const image = await testImage();
export const operator = await openOperator();
export const directory = mkdtempSync(join(tmpdir(), "corium-cluster-"));
mkdirSync(join(directory, "tokens"));
export const authority = await createTestCa();
const tokens = startServer({ directory: join(directory, "tokens"), tls: await authority.server() });
export const site: Site = { lanPort: await freePort(), network: "192.168.77" };
export const wire = await openWire(site.lanPort);
export const members: Member[] = [];
afterAll(async () => {
  await Promise.all(members.map((member) => member.stop()));
  wire.close();
  tokens.stop();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

export const joining = (name: string): string => `join: { tokenFrom: { url: "${tokens.url}/${name}", waitFor: 1h } }\n`;

export function document(role: string, number: number, join: string, controllers = CONTROLLERS): string {
  const others = controllers.filter((each) => each !== number).map((each) => `192.168.77.${each}`);
  const ha =
    role === "worker"
      ? ""
      : `ha: { enabled: true, virtualIP: ${VIP}/24, authPass: s3gm3nt1, unicastPeers: [${others.join(", ")}] }\n${HANDOVER_BLOCKS}`;
  return `role: ${role}
cluster: { name: fleet, endpoint: ${VIP} }
node: { name: n${number} }
api: { enabled: true }
${ha}${join}`;
}

export const roles = [
  [11, "controller+worker", ""],
  [12, "controller+worker", joining("n12")],
  [13, "controller", joining("n13")],
  [14, "worker", joining("n14")],
] as const;

export const member = (number: number): Member => {
  const found = members.find(({ name }) => name === `n${number}`);
  if (found === undefined) throw new Error(`n${number} was not made`);
  return found;
};

export const on = (number: number, script: string): Promise<string> => member(number).vm().shell.must(script, SLOW_MS);

/** Asks again while it throws: a node whose k0s is down, an election. */
export async function eventually<T>(what: string, look: () => Promise<T | undefined>): Promise<T> {
  const deadline = performance.now() + LONG_MS / 2;
  for (;;) {
    const found = await look().catch(() => undefined);
    if (found !== undefined) return found;
    if (performance.now() > deadline) throw new Error(`never came: ${what}`);
    await Bun.sleep(POLL_MS);
  }
}

/** A node says that it is in service as soon as its API is up; k0s answers once etcd has taken it back. */
export async function switchOnAgain(controller: Member): Promise<void> {
  await controller.start();
  const { shell } = controller.vm();
  await shell.waitReady(LONG_MS);
  await operator.waitInService(controller.name, LONG_MS);
  await shell.must("until k0s kubectl get --raw /readyz; do sleep 2; done", LONG_MS);
}

export async function etcdMembers(number: number): Promise<Readonly<Record<string, string>>> {
  const text = await member(number).vm().shell.must("k0s etcd member-list", 120_000);
  return (JSON.parse(text) as { readonly members: Readonly<Record<string, string>> }).members;
}

export const answers = (): readonly Claim[] => wire.claims.filter(({ address }) => address === VIP);

export async function nextClaim(isWanted: (claim: Claim) => boolean): Promise<Claim> {
  for (;;) {
    const found = answers().find(isWanted);
    if (found !== undefined) return found;
    await Bun.sleep(20);
  }
}

export async function holderOnWire(): Promise<string> {
  const sinceMs = performance.now();
  return (await nextClaim(({ atMs }) => atMs > sinceMs)).mac;
}

/** A machine that is switched on for the first time, or after a reset, gets what its site has for it, and is claimed. */
export async function claim(machine: Member, text?: string): Promise<void> {
  await machine.ready();
  // As the installation from a medium with corium.config.ca= would have left it.
  await machine.lay("corium/site-ca.pem", authority.cert);
  // As the pod of a CNI that the document leaves to somebody else: Kubernetes calls no node ready before.
  await machine.lay("cni/net.d/10-site.conflist", '{ "cniVersion": "1.0.0", "name": "site", "plugins": [] }\n');
  await operator.enroll(machine.vm(), machine.name, LONG_MS, text);
}

/** Where `joining` has told the node to wait for it. */
export async function layToken(number: number, through: number): Promise<void> {
  const role = number === WORKER ? "worker" : "controller";
  const token = await operator.must(["join-token", `n${through}`, "--role", role, "--expiry", "1h"], 120_000);
  await Bun.write(join(directory, "tokens", `n${number}`), token);
}

/** Until it is in service. */
export async function letJoin(number: number, through: number): Promise<void> {
  await layToken(number, through);
  await operator.waitInService(`n${number}`, LONG_MS);
}

export function testFounding({ hasWorker = true, controllers = CONTROLLERS } = {}): void {
  const founded = roles.filter(([number]) => (number === WORKER ? hasWorker : controllers.includes(number)));
  const joiners = founded.slice(1).map(([number]) => number);
  test(
    "all are started at once: the founder comes into service, the others wait for their tokens and say so",
    async () => {
      for (const [number, role, join] of founded)
        members.push(
          await prepareMember(image, directory, {
            name: `n${number}`,
            number,
            site,
            document: document(role, number, join, controllers),
          }),
        );
      await Promise.all(members.map((each) => each.start().then(() => claim(each, each.document))));
      await operator.waitInService("n11", LONG_MS);
      for (const number of joiners) {
        const node = await operator.status(`n${number}`);
        expect(node?.phase).toBe("provisioning");
        expect(node?.operation?.message).toMatch(/^waiting up to 1h for join\.tokenFrom: .*status 404/);
      }
    },
    LONG_MS,
  );

  test(
    "they join one after another",
    async () => {
      for (const number of joiners) await letJoin(number, 11);
      const listed = await member(12).vm().shell.must("k0s kubectl get nodes -o name", 120_000);
      // A controller without a kubelet is no Node.
      expect(listed.split("\n").toSorted()).toEqual(["node/n11", "node/n12", ...(hasWorker ? ["node/n14"] : [])]);
      expect(await etcdMembers(controllers.at(-1) ?? 0)).toEqual(
        Object.fromEntries(controllers.map((number) => [`n${number}`, `https://192.168.77.${number}:2380`])),
      );
    },
    LONG_MS,
  );
}
