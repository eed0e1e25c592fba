// budget: 420 s
/**
 * Tests a rolling upgrade of three controllers that an earlier release created (test/released). Their k0s.yaml files
 * differ during the upgrade, and the current leader writes the cluster-wide objects.
 */
import { afterEach, expect } from "bun:test";
import { parse } from "yaml";
import { rerenderIfNeeded } from "../../apply/rerender/rerender.ts";
import { openReleasedNode } from "../released/node.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { type ControllerConfig, type SimulatedController, createControllerPool } from "./controllers.ts";
import type { K0sProcess } from "./program.ts";

const controllers = createControllerPool(11);
afterEach(() => controllers.dispose());

/** Returns the founding controller's k0s.yaml before and after this release renders it again. */
async function configs(): Promise<readonly [ControllerConfig, ControllerConfig]> {
  const node = openReleasedNode("founder");
  const read = (): ControllerConfig => parse(node.fake.text("/etc/k0s/k0s.yaml") ?? "") as ControllerConfig;
  const before = read();
  expect(await rerenderIfNeeded(node.gate)).toBe("succeeded");
  const after = read();
  node.close();
  return [before, after];
}

/**
 * Adapts a config to loopback. keepalived needs real machines, so the address of `shared` replaces the virtual IP that
 * tokens point to.
 */
function onLoopback({ spec, ...rest }: ControllerConfig, shared: SimulatedController): ControllerConfig {
  const { controlPlaneLoadBalancing: _, ...network } = spec["network"] as Readonly<Record<string, unknown>>;
  const api = spec["api"] as Readonly<Record<string, unknown>>;
  const external = api["externalAddress"] === undefined ? {} : { externalAddress: shared.address };
  return { ...rest, spec: { ...spec, network, api: { ...api, ...external } } };
}

/** Lists the Helm releases and their revisions, or returns undefined while the API does not respond. */
async function releases(controller: SimulatedController): Promise<string | undefined> {
  const { stdout, exitCode } = await controller.kubectl("get", "charts", "-n", "kube-system", "-o", "json");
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
    const runs = new Map<SimulatedController, K0sProcess>();
    let joinToken: string | undefined;
    for (const each of all) {
      each.configure(onLoopback(before, all[0]));
      runs.set(each, await each.start(joinToken));
      joinToken ??= await all[0].token();
      const count = runs.size;
      await until(`${count} members`, async () => (await all[0].members()).length === count);
    }
    const initialReleases = await until("both releases", async () => {
      const found = await releases(all[0]);
      return found?.includes("web 1.2.3") === true && found.includes("db 4.1.0") && found;
    });
    for (const each of all) {
      await runs.get(each)?.stop();
      for (const other of all.filter((one) => one !== each)) {
        await until("the API of the others", async () => (await releases(other)) === initialReleases);
      }
      each.configure(onLoopback(after, all[0]));
      runs.set(each, await each.start());
      await until("all members", async () => (await each.members()).join() === "c1,c2,c3");
      await until("the same releases", async () => (await releases(each)) === initialReleases);
    }
  },
  300_000,
);
