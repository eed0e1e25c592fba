// budget: 420 s
/**
 * Three controllers that an earlier release founded (test/released) boot this one, one after another: meanwhile their k0s.yaml
 * are not the same, and whoever leads writes what the cluster has once.
 */
import { afterEach, expect } from "bun:test";
import { parse } from "yaml";
import { rerender } from "../../apply/rerender/rerender.ts";
import { switchOn } from "../released/node.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { type Config, type Controller, openControllers } from "./controllers.ts";
import type { Running } from "./program.ts";

const controllers = openControllers(11);
afterEach(() => controllers.dispose());

/** As the founder had it, and as it has it now. */
async function configs(): Promise<readonly [Config, Config]> {
  const node = switchOn("founder");
  const read = (): Config => parse(node.fake.text("/etc/k0s/k0s.yaml") ?? "") as Config;
  const before = read();
  expect(await rerender(node.gate)).toBe("succeeded");
  const after = read();
  node.close();
  return [before, after];
}

/** keepalived is for machines; the address that all share is here that of `shared`, which tokens lead to. */
function onLoopback({ spec, ...rest }: Config, shared: Controller): Config {
  const { controlPlaneLoadBalancing: _, ...network } = spec["network"] as Readonly<Record<string, unknown>>;
  const api = spec["api"] as Readonly<Record<string, unknown>>;
  const external = api["externalAddress"] === undefined ? {} : { externalAddress: shared.address };
  return { ...rest, spec: { ...spec, network, api: { ...api, ...external } } };
}

/** What helm has released, and how often; undefined while nobody answers. */
async function releases(of: Controller): Promise<string | undefined> {
  const { stdout, exitCode } = await of.kubectl("get", "charts", "-n", "kube-system", "-o", "json");
  if (exitCode !== 0) return undefined;
  const { items } = JSON.parse(stdout) as { readonly items: readonly Chart[] };
  const lines = items.map(({ metadata, status }) =>
    [metadata.uid, status?.releaseName, status?.version, `revision ${status?.revision}`].join(" "),
  );
  return lines.toSorted().join("\n");
}

interface Chart {
  readonly metadata: { readonly uid: string };
  readonly status?: { readonly releaseName?: string; readonly version?: string; readonly revision?: number };
}

testNeeding(
  ["the stand-in"],
  "a cluster stays up while its controllers are upgraded one after another, with its members and its add-ons",
  async () => {
    const [before, after] = await configs();
    const all = [await controllers.open(1), await controllers.open(2), await controllers.open(3)] as const;
    const runs = new Map<Controller, Running>();
    let given: string | undefined;
    for (const each of all) {
      each.configure(onLoopback(before, all[0]));
      runs.set(each, await each.start(given));
      given ??= await all[0].token();
      const count = runs.size;
      await until(`${count} members`, async () => (await all[0].members()).length === count);
    }
    const made = await until("both releases", async () => {
      const found = await releases(all[0]);
      return found?.includes("web 1.2.3") === true && found.includes("db 4.1.0") && found;
    });
    for (const each of all) {
      await runs.get(each)?.stop();
      for (const other of all.filter((one) => one !== each)) {
        await until("the API of the others", async () => (await releases(other)) === made);
      }
      each.configure(onLoopback(after, all[0]));
      runs.set(each, await each.start());
      await until("all members", async () => (await each.members()).join() === "c1,c2,c3");
      await until("the same releases", async () => (await releases(each)) === made);
    }
  },
  300_000,
);
