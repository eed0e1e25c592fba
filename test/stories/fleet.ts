/**
 * Starts several story nodes, each behind a relay that can be disconnected, so that a node can become unreachable and
 * return at the same address.
 */
import { type AddressInfo, connect, createServer } from "node:net";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

export interface StoryFleetNode {
  readonly name: string;
  readonly address: string;
  /** The node behind the relay. Replacing it simulates a reset. */
  node: StoryNode;
  isAway: boolean;
}

export interface StoryFleet {
  readonly operator: FakeHost;
  readonly nodes: readonly [StoryFleetNode, StoryFleetNode, StoryFleetNode];
  /** Runs a cctl command line. In its output, each address is replaced with its node's name in capitals. */
  readonly type: (line: string, options?: CctlRunOptions) => Promise<CctlResult>;
  /** Posts directly to a node's API, bypassing cctl, with the certificate of the operator's store or another store. */
  readonly post: (
    one: StoryFleetNode,
    path: string,
    body: unknown,
    store?: string,
  ) => Promise<{ readonly status: number; readonly json: unknown }>;
  /** Puts a new machine at the node's address, and enrolls it from the store that `flags` select. */
  readonly renew: (one: StoryFleetNode, flags?: string) => Promise<CctlResult>;
  readonly close: () => Promise<void>;
}

export const fleetDocumentOf = (name: string): string => `role: single # kept\nnode: { name: ${name} }\n`;

/** Starts the nodes `n1`, `n2` and `n3`, all claimed and in service. */
export async function startStoryFleet(): Promise<StoryFleet> {
  const operator = fakeHost({ nowMs: Date.now() });
  const cleanups: (() => unknown)[] = [];
  const startNode = async (): Promise<StoryNode> => {
    const node = await startStoryNode();
    cleanups.push(node.close);
    return node;
  };
  const startRelayedNode = async (name: string): Promise<StoryFleetNode> => {
    const relay = createServer((near) => {
      if (one.isAway) return void near.destroy();
      const far = connect(Number(one.node.address.split(":")[1]), "127.0.0.1");
      for (const socket of [near, far]) socket.on("error", () => [near, far].forEach((each) => each.destroy()));
      near.pipe(far).pipe(near);
    });
    await new Promise<void>((resolve) => relay.listen(0, "127.0.0.1", resolve));
    cleanups.push(() => relay.close());
    const address = `127.0.0.1:${(relay.address() as AddressInfo).port}`;
    const one: StoryFleetNode = { name, address, node: await startNode(), isAway: false };
    return one;
  };
  const nodes = [await startRelayedNode("n1"), await startRelayedNode("n2"), await startRelayedNode("n3")] as const;
  const replaceAddresses = (text: string): string =>
    nodes.reduce((replaced, { address, name }) => replaced.replaceAll(address, name.toUpperCase()), text);
  const type: StoryFleet["type"] = async (line, options) => {
    const { status, out, err, all } = await runCctl(operator, line.trim().split(" "), options);
    return { status, out: replaceAddresses(out), err: replaceAddresses(err), all: replaceAddresses(all) };
  };
  const enroll = async ({ name, address, node }: StoryFleetNode, flags = ""): Promise<CctlResult> => {
    const result = await type(
      `enroll ${address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name} ${flags}`,
    );
    if (result.status !== 0) throw new Error(result.all);
    node.bootstrap(fleetDocumentOf(name));
    return result;
  };
  await type("pki init");
  for (const one of nodes) await enroll(one);
  return {
    operator,
    nodes,
    type,
    async post({ address }, path, body, store = "/home/ann/.corium") {
      const [cert = "", key = ""] = ["crt", "key"].map((ending) => operator.text(`${store}/client.${ending}`));
      const response = await fetch(`https://${address}${path}`, {
        method: "POST",
        headers: { "content-type": "application/json", connection: "close" },
        body: JSON.stringify(body),
        tls: { cert, key, rejectUnauthorized: false },
      });
      return { status: response.status, json: await response.json() };
    },
    async renew(one, flags) {
      one.node = await startNode();
      return enroll(one, flags);
    },
    async close() {
      for (const cleanup of cleanups) await cleanup();
    },
  };
}
