/** Several story nodes, each behind a relay that can be cut, so that a node is away and comes back at its address. */
import { type AddressInfo, connect, createServer } from "node:net";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type Ran, type RunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

export interface FleetNode {
  readonly name: string;
  readonly address: string;
  /** Another one stands for a reset. */
  node: StoryNode;
  isAway: boolean;
}

export interface Fleet {
  readonly operator: FakeHost;
  readonly nodes: readonly [FleetNode, FleetNode, FleetNode];
  /** In what it prints, each address is the name of its node in capitals. */
  readonly type: (line: string, options?: RunOptions) => Promise<Ran>;
  /** Past cctl, with the certificate of the operator's store or of another. */
  readonly post: (
    one: FleetNode,
    path: string,
    body: unknown,
    store?: string,
  ) => Promise<{ readonly status: number; readonly json: unknown }>;
  /** A new machine at its address, enrolled from the store that `flags` name. */
  readonly renew: (one: FleetNode, flags?: string) => Promise<Ran>;
  readonly close: () => Promise<void>;
}

export const documentOf = (name: string): string => `role: single # kept\nnode: { name: ${name} }\n`;

/** `n1`, `n2` and `n3`, claimed and in service. */
export async function startFleet(): Promise<Fleet> {
  const operator = fakeHost({ nowMs: Date.now() });
  const ends: (() => unknown)[] = [];
  const started = async (): Promise<StoryNode> => {
    const node = await startStoryNode();
    ends.push(node.close);
    return node;
  };
  const relayed = async (name: string): Promise<FleetNode> => {
    const relay = createServer((near) => {
      if (one.isAway) return void near.destroy();
      const far = connect(Number(one.node.address.split(":")[1]), "127.0.0.1");
      for (const socket of [near, far]) socket.on("error", () => [near, far].forEach((each) => each.destroy()));
      near.pipe(far).pipe(near);
    });
    await new Promise<void>((resolve) => relay.listen(0, "127.0.0.1", resolve));
    ends.push(() => relay.close());
    const address = `127.0.0.1:${(relay.address() as AddressInfo).port}`;
    const one: FleetNode = { name, address, node: await started(), isAway: false };
    return one;
  };
  const nodes = [await relayed("n1"), await relayed("n2"), await relayed("n3")] as const;
  const named = (text: string): string =>
    nodes.reduce((so, { address, name }) => so.replaceAll(address, name.toUpperCase()), text);
  const type: Fleet["type"] = async (line, options) => {
    const { status, out, err, all } = await runCctl(operator, line.trim().split(" "), options);
    return { status, out: named(out), err: named(err), all: named(all) };
  };
  const enroll = async ({ name, address, node }: FleetNode, flags = ""): Promise<Ran> => {
    const ran = await type(
      `enroll ${address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name} ${flags}`,
    );
    if (ran.status !== 0) throw new Error(ran.all);
    node.bootstrap(documentOf(name));
    return ran;
  };
  await type("pki init");
  for (const one of nodes) await enroll(one);
  return {
    operator,
    nodes,
    type,
    async post({ address }, path, body, store = "/home/ann/.corium") {
      const [cert = "", key = ""] = ["crt", "key"].map((ending) => operator.text(`${store}/client.${ending}`));
      const answer = await fetch(`https://${address}${path}`, {
        method: "POST",
        headers: { "content-type": "application/json", connection: "close" },
        body: JSON.stringify(body),
        tls: { cert, key, rejectUnauthorized: false },
      });
      return { status: answer.status, json: await answer.json() };
    },
    async renew(one, flags) {
      one.node = await started();
      return enroll(one, flags);
    },
    async close() {
      for (const end of ends) await end();
    },
  };
}
