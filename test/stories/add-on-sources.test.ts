/** Tests chart files and repository passwords with the real client, transport, API and database. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { parse } from "yaml";
import { getValueAtPath } from "../../config/path.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { redactK0sConfigForSupport } from "../../supervisor/support/redact.ts";
import { type TestChartFile, packTestChart } from "../support/chart-file.ts";
import { serveAddonVolumes } from "../support/fake-addon-volumes.ts";
import { startStoryNode } from "./story-node.ts";
import {
  STORY_K0S_CONFIG_PATH,
  type VipTestCluster,
  startVipTestCluster,
  vipControllerDocument,
} from "./vip-controllers.ts";

setDefaultTimeout(120_000);

const SINGLE = "role: single\nnode: { name: n1 }\n";
const PAIR = ["n2", "n3"];
const APPLY = "apply n1 --file /site/node.yaml --yes";
const APPLY_TO_PAIR = "apply n2 n3 --file /site/node.yaml --yes";

let site: VipTestCluster;
beforeEach(async () => {
  site = await startVipTestCluster(PAIR, "n2");
  (await site.claim("n1")).bootstrap(SINGLE);
});
afterEach(() => site.close());

const writeDocument = (addon: object, head = SINGLE): void =>
  site.operator.put("/site/node.yaml", `${head}addons: [${JSON.stringify(addon)}]\n`);
const k0sConfigOf = (name: string): string => site.node(name).machine.text(STORY_K0S_CONFIG_PATH) ?? "";
const helmField = (name: string, list: string, key: string): string =>
  String(getValueAtPath(parse(k0sConfigOf(name)), ["spec", "extensions", "helm", list, 0, key]));

async function succeed(line: string): Promise<string> {
  const { status, all } = await site.cctl(line);
  if (status !== 0) throw new Error(all);
  return all;
}

async function startPair(): Promise<void> {
  for (const name of PAIR) {
    await site.claim(name);
    site.serve(name, vipControllerDocument(name, PAIR));
  }
}

async function writeChart(template: string | Uint8Array, head = SINGLE): Promise<TestChartFile> {
  const chart = await packTestChart("shop", template);
  site.operator.put("/site/shop.tgz", chart.bytes);
  writeDocument(chart.addon, head);
  return chart;
}

async function hasChart(name: string, { pathOnNode, addon }: TestChartFile): Promise<boolean> {
  const read = await site.node(name).machine.files.read(pathOnNode);
  return read.ok && sha256Of(read.value) === addon.sha256;
}

describe("a chart file", () => {
  test("arrives with a claim, even if it is larger than a document may be", async () => {
    const chart = await writeChart(randomBytes(2 ** 20), "role: single\n");
    const node = await startStoryNode();
    site.nodes.set("new", node);
    await succeed(
      `enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --config /site/node.yaml --yes`,
    );
    expect(await hasChart("new", chart)).toBe(true);
  });

  test("upgrades the release when it changes, and only recent ones are kept", async () => {
    const charts: TestChartFile[] = [];
    const values = new Set<string>();
    for (const template of ["a", "b", "c", "d"]) {
      charts.push(await writeChart(template));
      expect(await succeed(APPLY)).toContain(template === "a" ? "helm installs shop" : "helm upgrades shop");
      values.add(helmField("n1", "charts", "values"));
    }
    expect(values.size).toBe(4);
    expect(await Promise.all(charts.map((chart) => hasChart("n1", chart)))).toEqual([false, true, true, true]);
    await succeed("apply n1 --previous --yes");
    expect(helmField("n1", "charts", "chartname")).toBe(charts[2]?.pathOnNode ?? "");
  });

  test.each([
    ["shop", true],
    ["other", false],
  ])("may replace the repository's chart %s: %p", async (name, isAllowed) => {
    writeDocument({ name: "shop", chart: `oci://r.example/${name}`, version: "1.0.0" });
    await succeed(APPLY);
    await writeChart("a");
    expect((await site.cctl(APPLY)).status === 0).toBe(isAllowed);
  });

  test("stays on the node when Helm fails, because k0s keeps trying", async () => {
    const chart = await writeChart("a");
    site.node("n1").k0s.charts.fails = () => "no matches for kind";
    expect((await site.cctl(APPLY)).err).toContain("chart shop failed");
    expect(await hasChart("n1", chart)).toBe(true);
  });

  test("goes to every controller, and again to one that lost it", async () => {
    await startPair();
    const chart = await writeChart("a", vipControllerDocument("n2", PAIR));
    await succeed(APPLY_TO_PAIR);
    expect([await hasChart("n2", chart), await hasChart("n3", chart)]).toEqual([true, true]);
    await site.node("n3").machine.files.remove(chart.pathOnNode);
    await succeed(APPLY_TO_PAIR);
    expect(await hasChart("n3", chart)).toBe(true);
  });

  test("is refused if it is missing, truncated, too large or not the one in the document", async () => {
    const { addon, bytes } = await writeChart("a");
    site.operator.put("/site/half.tgz", bytes.subarray(0, -9));
    site.operator.put("/site/large.tgz", new Uint8Array(4 * 2 ** 20));
    for (const [fields, message] of [
      [{ chart: "./none.tgz" }, "chart file ./none.tgz not found"],
      [{ chart: "./half.tgz" }, "not a complete Helm chart"],
      [{ chart: "./large.tgz" }, "exceed 3 MiB"],
      [{ version: "2.0.0" }, "set version: 1.0.0"],
      [{ sha256: "ab".repeat(32) }, `set sha256: ${addon.sha256}`],
    ] as const) {
      writeDocument({ ...addon, ...fields });
      expect((await site.cctl(APPLY)).err).toContain(message);
    }
    expect(k0sConfigOf("n1")).not.toContain("shop");
  });

  test("gets a warning in a dry run if it excludes this release's Kubernetes", async () => {
    const files = { "shop/Chart.yaml": "name: shop\nversion: 1.0.0\nkubeVersion: <1.20.0" };
    const { addon, bytes } = await packTestChart("shop", "", "1.0.0", files);
    site.operator.put("/site/shop.tgz", bytes);
    writeDocument(addon);
    const { err } = await site.cctl(`${APPLY} --dry-run`);
    expect(err).toContain('warning: addons[shop]: the chart requires Kubernetes "<1.20.0"');
  });

  test("must be on the node, with the right content, before the node accepts a document that names it", async () => {
    const { pathOnNode } = await writeChart("a");
    await succeed(APPLY);
    await writeChart("b");
    await succeed(APPLY);
    await site.node("n1").machine.files.remove(pathOnNode);
    expect((await site.cctl("apply n1 --previous --yes")).err).toContain("./shop.tgz is not on the node");
    const forged = await site.cctl(`apply n1 --secret ${pathOnNode.split("/").at(-1)}=/site/node.yaml --yes`);
    expect(forged.err).toContain("does not have the checksum");
  });
});

describe("a repository's password", () => {
  const FILE = "/etc/corium/secrets/charts";
  const PASSWORD = '#hunter2: "$&" \\ *';
  const addonWith = (login: object, version = "1.0.0"): object => ({
    name: "shop",
    chart: "depot/shop",
    version,
    repository: { name: "depot", url: "https://c.example", user: "007", ...login },
  });
  /** k0s parses the value a second time. */
  const passwordOf = (name: string): unknown => parse(helmField(name, "repositories", "password"));

  test("reaches k0s unchanged, can be changed, and is never shown", async () => {
    let shown = "";
    for (const password of ["hunter2-old", PASSWORD]) {
      writeDocument(addonWith({ password }));
      shown += await succeed(APPLY);
      expect(passwordOf("n1")).toBe(password);
    }
    expect(parse(helmField("n1", "repositories", "username"))).toBe("007");
    shown += await succeed("diff n1");
    site.node("n1").machine.put(STORY_K0S_CONFIG_PATH, k0sConfigOf("n1").replace("c.example", "d.example"));
    shown += (await site.cctl("diff n1")).all + redactK0sConfigForSupport(k0sConfigOf("n1"), SINGLE);
    expect(shown).not.toContain("hunter2");
  });

  test("follows its file, and outlives it", async () => {
    writeDocument(addonWith({ passwordFrom: { file: FILE } }));
    for (const password of ["hunter2-old", PASSWORD]) {
      site.operator.put("/password", `${password}\n`);
      expect(await succeed(`${APPLY} --secret charts=/password`)).toContain("restarted k0scontroller");
    }
    await site.node("n1").machine.files.remove(FILE);
    writeDocument(addonWith({ passwordFrom: { file: FILE } }, "1.1.0"));
    await succeed(APPLY);
    expect(passwordOf("n1")).toBe(PASSWORD);
  });

  test("changes on several controllers only together, and leaves the VRRP password alone", async () => {
    await startPair();
    writeDocument(addonWith({ passwordFrom: { file: FILE } }), vipControllerDocument("n2", PAIR));
    for (const name of PAIR) site.node(name).machine.put(FILE, "hunter2-old");
    await succeed(APPLY_TO_PAIR);
    for (const name of PAIR) site.node(name).machine.put(FILE, PASSWORD);
    expect(await succeed("apply n2 --file /site/node.yaml --yes")).toContain("cctl apply N1 N2 N3");
    expect(passwordOf("n2")).toBe("hunter2-old");
    await succeed(APPLY_TO_PAIR);
    expect([...PAIR.map(passwordOf), site.passwordOf("n2")]).toEqual([PASSWORD, PASSWORD, "old-pass"]);
  });
});

test("an upgrade on several controllers names a kept volume once", async () => {
  const formatHead = (name: string): string => `${vipControllerDocument(name, PAIR)}volumes: {}\n`;
  const addon = { name: "shop", chart: "oci://r.example.com/shop", namespace: "shop", version: "1.0.0" };
  for (const name of PAIR) {
    await site.claim(name);
    site.serve(name, `${formatHead(name)}addons: [${JSON.stringify(addon)}]\n`);
    const { cluster } = serveAddonVolumes(site.node(name).machine);
    cluster.onRequest = () => {
      if (!k0sConfigOf(name).includes("2.0.0") || cluster.claims.length === 0) return;
      cluster.runHelm();
      cluster.deleteClaims();
    };
  }
  writeDocument({ ...addon, version: "2.0.0" }, formatHead("n2"));
  expect((await succeed(APPLY_TO_PAIR)).match(/removed volume claim shop\/uploads/g)).toHaveLength(1);
});
