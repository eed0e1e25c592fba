/** Sets up an operator whose cctl trusts one scripted node, named `n1`. */
import { fakeHost } from "./fake-host.ts";
import { type CctlRunOptions, runCctl } from "./run-cctl.ts";
import { startScriptedNode } from "./scripted-node.ts";

export async function setUpCctlWithScriptedNode(respond: Parameters<typeof startScriptedNode>[0]) {
  const node = await startScriptedNode(respond);
  const host = fakeHost({ nowMs: Date.now() });
  const cctl = (line: string, options?: CctlRunOptions) => runCctl(host, line.split(" "), options);
  await cctl("pki init");
  await cctl(`trust ${node.address} --fingerprint ${node.fingerprint} --name n1`);
  return { node, host, cctl, [Symbol.dispose]: node.close };
}
