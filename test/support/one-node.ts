/** Sets up an operator whose cctl trusts one scripted node, named `n1`. */
import { fakeHost } from "./fake-host.ts";
import { type RunOptions, runCctl } from "./run-cctl.ts";
import { scriptedNode } from "./scripted-node.ts";

export async function knowingOne(respond: Parameters<typeof scriptedNode>[0]) {
  const node = await scriptedNode(respond);
  const host = fakeHost({ nowMs: Date.now() });
  const cctl = (line: string, options?: RunOptions) => runCctl(host, line.split(" "), options);
  await cctl("pki init");
  await cctl(`trust ${node.address} --fingerprint ${node.fingerprint} --name n1`);
  return { node, host, cctl, [Symbol.dispose]: node.close };
}
