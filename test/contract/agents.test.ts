// budget: 300 s
/** Three controllers and a worker: through which of them logs, exec and webhooks work is up to the configuration. */
import { afterEach, describe, expect } from "bun:test";
import { stringify } from "yaml";
import { parseDocument } from "../../config/load.ts";
import { renderNode } from "../../provision/parts/render.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { type Controller, openControllers } from "./controllers.ts";
import type { Ran } from "./program.ts";

const NEEDS = ["the stand-in"];
const NO_AGENT = "No agent available\n";
const controllers = openControllers(10);
afterEach(() => controllers.dispose());

const WEBHOOK = {
  apiVersion: "admissionregistration.k8s.io/v1",
  kind: "ValidatingWebhookConfiguration",
  metadata: { name: "guard" },
  webhooks: [
    {
      name: "guard.example.org",
      rules: [{ apiGroups: [""], resources: ["configmaps"], operations: ["*"], apiVersions: ["v1"] }],
      clientConfig: { service: { name: "guard", namespace: "apps", path: "/check" } },
      failurePolicy: "Fail",
    },
  ],
};
const POD = {
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "web", namespace: "default" },
  spec: { nodeName: "w1", containers: [{ name: "web", image: "web" }] },
};

interface Site {
  readonly all: readonly Controller[];
  readonly shared: string;
  logs(through: Controller, server?: string): Promise<Ran>;
}

/** `network` and `api`: of k0s.yaml, by the address that all controllers share; the first one holds it. */
async function site(spec: (shared: string) => { readonly api?: object; readonly network?: object }): Promise<Site> {
  const shared = controllers.shared();
  const all: Controller[] = [];
  for (const index of [1, 2, 3]) all.push(await controllers.open(index, spec(shared)));
  const [first] = all;
  if (first === undefined) throw new Error("there are three");
  first.k0s.write("/etc/k0s/sim-faults/holds-address", "");
  await first.start();
  const token = await first.token();
  for (const other of all.slice(1)) await other.start(token);
  const worker = await controllers.open(4);
  worker.k0s.write("/etc/k0s/token", await first.token("worker"));
  const kubelet = "--kubelet-extra-args=--hostname-override=w1";
  worker.k0s.start(["worker", "--ignore-pre-flight-checks", "--token-file", "/etc/k0s/token", kubelet]);
  first.k0s.write("/objects.yaml", [WEBHOOK, POD].map((object) => stringify(object)).join("---\n"));
  await until("the pod", async () => {
    const ran = await first.kubectl("apply", "-f", first.k0s.host("/objects.yaml"));
    return ran.exitCode === 0;
  });
  // A follower of the stand-in answers for logs from its own copy, which comes a moment later.
  for (const each of all)
    await until("its copy of the pod", async () => !(await each.kubectl("logs", "web")).stderr.includes("NotFound"));
  return {
    all,
    shared,
    logs: (through, server) => through.kubectl("logs", "web", ...(server === undefined ? [] : ["--server", server])),
  };
}

const works = async (here: Site): Promise<readonly boolean[]> =>
  await Promise.all(here.all.map(async (each) => (await here.logs(each)).exitCode === 0));
const untilWorks = (which: Site, wanted: readonly boolean[]): Promise<unknown> =>
  until(`logs through ${wanted.join()}`, async () => Bun.deepEquals(await works(which), wanted));

/** Both kinds of call beside logs. */
async function others(controller: Controller): Promise<readonly Ran[]> {
  controller.k0s.write("/map.yaml", stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "m" } }));
  return [
    await controller.kubectl("exec", "web", "--", "date"),
    await controller.kubectl("apply", "-f", controller.k0s.host("/map.yaml")),
  ];
}

const balancing = (shared: string): object => ({
  enabled: true,
  type: "Keepalived",
  keepalived: { vrrpInstances: [{ virtualIPs: [`${shared}/24`], authPass: "x", interface: "lo" }] },
});

describe("logs, exec and webhooks with three controllers", () => {
  testNeeding(
    NEEDS,
    "with an external address work only through the controller that has it",
    async () => {
      const here = await site((shared) => ({
        api: { externalAddress: shared },
        network: { controlPlaneLoadBalancing: balancing(shared) },
      }));
      await untilWorks(here, [true, false, false]);
      const [first, second] = here.all;
      if (first === undefined || second === undefined) throw new Error("there are three");
      expect((await here.logs(second)).stderr).toMatch(
        /^Error from server: Get "https:\/\/[^"]+:10250\/containerLogs\/default\/web\/web": No agent available\n$/,
      );
      expect((await others(first)).map(({ exitCode }) => exitCode)).toEqual([0, 0]);
      for (const ran of await others(second)) {
        expect(ran.exitCode).toBe(1);
        expect(ran.stderr).toEndWith(NO_AGENT);
      }
      const through = [];
      for (let time = 0; time < 6; time += 1)
        through.push((await here.logs(first, `https://${here.shared}:6443`)).exitCode);
      expect(through.filter((exitCode) => exitCode === 0)).toHaveLength(2);
    },
    150_000,
  );

  testNeeding(
    NEEDS,
    "with what is rendered for a shared address work through each, and through that address",
    async () => {
      const rendered = (shared: string): { readonly api: object; readonly network: object } => {
        const { spec } = renderedConfig(shared);
        const { address: _address, ...api } = spec.api;
        return { api, network: spec.network };
      };
      const here = await site(rendered);
      await untilWorks(here, [true, true, true]);
      for (const each of here.all) expect((await others(each)).map(({ exitCode }) => exitCode)).toEqual([0, 0]);
      for (let time = 0; time < 6; time += 1) {
        const [first] = here.all;
        if (first !== undefined) expect((await here.logs(first, `https://${here.shared}:6443`)).exitCode).toBe(0);
      }
    },
    150_000,
  );
});

interface Rendered {
  readonly spec: { readonly api: { readonly address?: string }; readonly network: object };
}

/** A document takes none of the loopback. */
const SOME_ADDRESS = "192.0.2.100";

function renderedConfig(shared: string): Rendered {
  const text = stringify({
    role: "controller",
    cluster: { name: "harbour", endpoint: SOME_ADDRESS },
    node: { name: "c1" },
    ha: { enabled: true, virtualIP: `${SOME_ADDRESS}/24`, interface: "lo", authPass: "x" },
  });
  const { document, findings } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  const { files } = renderNode({ document, hostname: "c1", machineId: "m", addresses: {} });
  const file = files.find(({ path }) => path === "/etc/k0s/k0s.yaml");
  const filled = String(file?.content).replace("<secret:ha.authPass>", "x").replaceAll(SOME_ADDRESS, shared);
  return Bun.YAML.parse(filled) as Rendered;
}
