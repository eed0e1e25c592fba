// needs: prometheus
/** Runs a real Prometheus with the exported configuration, against daemons with the certificates of every release. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { realRandom } from "../../lib/host/random.ts";
import { createNodeCertificate, createSelfSignedServerCertificate } from "../../lib/pki/issue.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { createDaemonHarness, writeServerCertificate } from "../support/daemon.ts";
import { repositoryRoot } from "../support/guides.ts";
import { createLegacyServerCertificate } from "../support/mint-server.ts";

setDefaultTimeout(120_000);

const program = createDaemonHarness();
beforeAll(() => program.build());
afterAll(() => program.dispose());

function cctl(line: string): string {
  const { folder, corium } = program;
  const result = Bun.spawnSync([corium, "cctl", ...line.split(" ")], { cwd: folder, env: { HOME: folder } });
  if (!result.success) throw new Error(result.stderr.toString());
  return result.stdout.toString();
}

/** Releases up to f788c7af put only a random name and the host name into the certificate. */
const createPreviousCertificate: typeof createNodeCertificate = (input) =>
  createSelfSignedServerCertificate(input, {
    name: "0123456789abcdef.corium.internal",
    also: [input.hostname],
    notBeforeMs: 0,
  });

async function startNode(name: string, mint: typeof createNodeCertificate, hostname: string) {
  const stateDir = program.newStateDir();
  writeServerCertificate(stateDir, await mint({ hostname, nowMs: Date.now(), random: realRandom }));
  const daemon = await program.start(stateDir);
  const { port, fingerprint } = daemon;
  cctl(`enroll 127.0.0.1:${port} --code ${daemon.enrollment().code} --fingerprint ${fingerprint} --name ${name}`);
  const record = JSON.stringify({ machines: { [name]: { fingerprint } } });
  await Bun.write(join(program.folder, `.corium/clusters/shop-${name}.json`), record);
  return daemon;
}

test("one job scrapes new and old nodes, and an alert names the node and its cluster", async () => {
  cctl("pki init");
  await startNode("new", createNodeCertificate, "till");
  await startNode("previous", createPreviousCertificate, "corium");
  await startNode("first", createLegacyServerCertificate, "corium");
  await startNode("renamed", createPreviousCertificate, "till");
  const dead = await startNode("dead", createLegacyServerCertificate, "corium");
  cctl("pki issue --to monitor --name prometheus --role readonly");
  const [, jobs] = cctl("--dir monitor pki export").split("# Prometheus\n");
  await program.stop(dead);
  const rules = join(repositoryRoot, "docs/monitoring/alerts.yaml");
  const settings = `global: { scrape_interval: 2s, evaluation_interval: 1s }\nrule_files: ["${rules}"]\n`;
  writeFileSync(join(program.folder, "prometheus.yml"), settings + jobs);
  const address = `127.0.0.1:${await findFreePort()}`;
  const flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", `--web.listen-address=${address}`];
  await using _server = Bun.spawn(["prometheus", "--log.level=error", ...flags], { cwd: program.folder });
  const read = (path: string): Promise<string> =>
    fetch(`http://${address}/${path}`).then(
      (response) => response.text(),
      () => "",
    );

  const scraped = await until("four nodes are scraped", async () => {
    const text = await read("federate?match[]=corium_uptime_seconds");
    const series = [...text.matchAll(/cluster="(.*?)".*job="(.*?)",node="(.*?)"/g)];
    return series.length === 4 ? series.map((match) => match.slice(1).join(" ")) : undefined;
  });
  expect(scraped.toSorted()).toEqual([
    "shop-first corium first",
    "shop-new corium new",
    "shop-previous corium previous",
    "shop-renamed corium-till renamed",
  ]);
  await until("the dead node has an alert", async () =>
    (await read("api/v1/alerts")).includes("shop-dead/dead: The node does not respond"),
  );
  expect(await read("api/v1/alerts")).toContain(`cctl status 127.0.0.1:${dead.port}`);
});
