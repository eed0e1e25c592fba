/**
 * Each fault of docs/faults.md, by its heading: brought about on a machine in memory, with all that Corium then says.
 * The disks, links, k0s and cluster are stand-ins; first boot, gates, status, API, TLS and cctl are the product's.
 */
import { realRandom } from "../../lib/host/random.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { ok } from "../../lib/core/result.ts";
import { mintAuthority } from "../../lib/pki/issue.ts";
import { planInstall } from "../../provision/install/plan.ts";
import type { ArrayReport } from "../../raid/report.ts";
import { bootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import type { BootstrapServices } from "../../supervisor/first-boot/bootstrap-services.ts";
import type { Collectors } from "../../supervisor/status/status.ts";
import { machine } from "../machines/machines.ts";
import { type StoryNode, startStoryNode } from "../stories/story-node.ts";
import { type FakeCluster, fakeCluster } from "../support/fake-cluster.ts";
import { fakeHost } from "../support/fake-host.ts";
import { fakeNetwork } from "../support/fake-network.ts";
import { joinToken, plain, services, statusOf, type World, world } from "../support/first-boot.ts";
import { runCctl } from "../support/run-cctl.ts";
import { NEW, OLD, TwoSlots } from "../support/two-slots.ts";

const SINGLE = "role: single\ncluster: { name: shop }\nnode: { name: node1 }\n";
const WITH_ADDON = `${SINGLE}addons: [{ name: web, chart: "oci://r.example.com/web", version: 1.0.0, namespace: web }]\n`;
const DAY_MS = 86_400_000;

/** What the console shows of a first boot that failed. */
async function firstBoot(of: World, changes: Partial<BootstrapServices> = {}): Promise<string> {
  await bootstrap(services(of, changes));
  return statusOf(of)?.error?.join("\n") ?? "";
}

function withLinks(links: string): Promise<string> {
  const of = world(`role: single\nlinks: [${links}]\n`);
  fakeNetwork(of.host);
  return firstBoot(of);
}

async function joining(change: (cluster: FakeCluster) => void, user = "kubelet-bootstrap"): Promise<string> {
  const of = world("role: worker\nnode: { name: w1 }\njoin: { tokenFrom: { file: /var/lib/corium/token } }\n");
  const ca = await mintAuthority({ commonName: "cluster", nowMs: of.host.clock.nowMs(), random: realRandom });
  const cluster = fakeCluster(ca);
  change(cluster);
  of.host.setHttp(cluster.http);
  of.host.put("/var/lib/corium/token", joinToken(user, ca.certificate));
  return firstBoot(of);
}

interface Operating {
  readonly node: StoryNode;
  /** `document` is what node.yaml holds for it. */
  readonly cctl: (line: string, document?: string) => Promise<string>;
}

async function unclaimed(
  act: (at: Operating) => Promise<string>,
  collectors: Partial<Collectors> = {},
): Promise<string> {
  const node = await startStoryNode(collectors);
  const operator = fakeHost({ nowMs: Date.now() });
  const cctl: Operating["cctl"] = async (line, document = "") => {
    operator.put("node.yaml", document);
    const ran = await runCctl(operator, line.split(" "));
    return `${ran.all}[exit ${ran.status}]`;
  };
  await cctl("pki init");
  try {
    return await act({ node, cctl });
  } finally {
    await node.close();
  }
}

const claim = ({ address, fingerprint }: StoryNode, code: string): string =>
  `enroll ${address} --code ${code} --fingerprint ${fingerprint} --name node1`;

const inService = (act: (at: Operating) => Promise<string>, collectors: Partial<Collectors> = {}): Promise<string> =>
  unclaimed(
    async (at) => {
      await at.cctl(claim(at.node, at.node.code()));
      at.node.bootstrap(SINGLE, { addresses: { nodeIp: "192.0.2.10" } });
      return act(at);
    },
    { addresses: async () => ["192.0.2.10"], ...collectors },
  );

const status = (collectors: Partial<Collectors>): Promise<string> =>
  inService(({ cctl }) => cctl("status node1"), collectors);

const array = (more: Partial<Awaited<ReturnType<Collectors["arrays"]>>[number]>): Partial<Collectors> => {
  const members: ArrayReport["members"] = [
    { device: "/dev/sda", serial: "A", role: 0, state: "active" },
    { serial: "B", state: "missing" },
  ];
  return {
    arrays: async () => [{ name: "data", level: "raid1", state: "degraded", active: 1, expected: 2, members, ...more }],
  };
};

async function all(...provoked: readonly (() => Promise<string>)[]): Promise<string> {
  const said: string[] = [];
  for (const provoke of provoked) said.push(await provoke());
  return said.join("\n");
}

export const PROVOKED: Readonly<Record<string, () => Promise<string>>> = {
  "The document is refused": () =>
    all(
      () => firstBoot(world("role: single\ncluster:\n  nmae: shop\n")),
      () => firstBoot(world("role: single\nnode:\n\tname: a\n")),
    ),
  "No disk fits": async () =>
    planInstall({
      document: { install: { disk: { serial: "S5Y1NX0" }, wipe: false } },
      documentSha256: "0",
      inventory: machine("blank-pair"),
      image: { directory: "/medium", rootBytes: 2 ** 28, rootHash: "a".repeat(64), hashOffsetBytes: 2 ** 27 },
      version: "0.1.0",
      args: "",
      uuid: () => "11111111-2222-4333-8444-555555555555",
      intents: [],
    })
      .findings.map((finding) => formatFinding(finding))
      .join("\n"),
  "A disk holds data": () =>
    firstBoot(world(plain), { readInventory: async () => ok(machine("old-ext4-on-a-member")) }),
  "The claim code is not taken": () =>
    unclaimed(({ node, cctl }) => all(...Array.from({ length: 7 }, () => () => cctl(claim(node, "0000-0000"))))),
  "The node can't be reached": () =>
    inService(async ({ node, cctl }) => {
      await node.machine.systemd.stop("corium-apid.service");
      return cctl("status node1");
    }),
  "The node shows another fingerprint": () =>
    unclaimed(({ node, cctl }) => cctl(claim({ ...node, fingerprint: `SHA256:${"A".repeat(43)}` }, node.code()))),
  "The node refuses your certificate": () =>
    inService(async ({ node, cctl }) => {
      await cctl("pki init --dir /other");
      await cctl(`trust ${node.address} --fingerprint ${node.fingerprint} --dir /other`);
      const stranger = await cctl(`status ${node.address} --dir /other`);
      node.machine.setNow(Date.now() + 100 * DAY_MS);
      return `${stranger}${await cctl("status node1")}`;
    }),
  "The links of the document don't work": () =>
    all(
      () => withLinks("{ match: eth0, dhcp4: true }"),
      () => withLinks("{ match: eno1, addresses: [192.0.2.10/24], gateway: 192.0.2.99 }"),
    ),
  "The node has lost its address": () => status({ addresses: async () => ["192.0.2.99"] }),
  "The shared address has two holders, or none": () =>
    all(
      () =>
        status({
          ha: async () => ({ vip: "192.0.2.5", holder: true, others: ["52:54:00:00:00:02"], state: "contested" }),
        }),
      () => status({ ha: async () => ({ vip: "192.0.2.5", holder: false, others: [], state: "unheld" }) }),
    ),
  "The clock is wrong": () =>
    all(
      async () => {
        const of = world(plain);
        const rightMs = of.host.clock.nowMs() + DAY_MS;
        of.host.drop("/run/systemd/timesync/synchronized");
        of.host.setNow(0);
        const booting = firstBoot(of);
        while (statusOf(of)?.message?.includes("time") !== true) await of.host.clock.sleep(0);
        const said = statusOf(of)?.message ?? "";
        of.host.setNow(rightMs);
        of.host.put("/run/systemd/timesync/synchronized", "");
        await booting;
        return said;
      },
      () =>
        inService(({ node, cctl }) => {
          node.state.meta.raiseTimeFloor(Date.now() + DAY_MS);
          return cctl("status node1");
        }),
    ),
  "An array is degraded": () => status(array({})),
  "An array waits to be started": () =>
    status(array({ level: "raid6", state: "inactive", active: 3, expected: 4, awaitsStart: "at-risk" })),
  "An encrypted volume stays locked": () =>
    status({ volumes: async () => [{ name: "vault", unlock: "tpm2", state: "locked" }] }),
  "The join token is refused": () =>
    all(
      () => joining((cluster) => (cluster.isTokenRefused = true)),
      () => joining(() => undefined, "controller-bootstrap"),
    ),
  "The cluster has a node of this name": () =>
    joining(({ nodes }) => {
      const nodeInfo = { machineID: "other", systemUUID: "u" };
      nodes.set("w1", { status: { nodeInfo, conditions: [{ type: "Ready", status: "True" }] } });
    }),
  "An add-on is not installed": () =>
    inService(({ node, cctl }) => {
      node.k0s.charts.fails = () => "no matches for kind";
      return cctl("apply node1 --file node.yaml --yes", WITH_ADDON);
    }),
  "An apply is refused": () =>
    inService(({ cctl }) =>
      all(
        () => cctl("apply node1 --file node.yaml --yes", SINGLE.replace("shop", "store")),
        () => cctl("apply node1 --file node.yaml --yes", WITH_ADDON),
        () => cctl("apply node1 --file node.yaml --yes", SINGLE),
      ),
    ),
  "An apply is taken back": () =>
    inService(({ node, cctl }) => {
      node.k0s.poison = "r.example.com";
      return cctl("apply node1 --file node.yaml --yes", WITH_ADDON);
    }),
  "An upgrade does not stay": async () => {
    const node = new TwoSlots({ leastSleepMs: 60_000 });
    node.ails = (release) => (release === OLD ? {} : { hasRoute: false });
    await node.upgrade(NEW);
    const again = await node.stage(NEW);
    return `${node.last()?.failureReason}\n${again === undefined ? "" : formatError(again)}`;
  },
};
