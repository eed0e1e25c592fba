/** A test Helm repository with one chart, which guests reach at the host's address. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runHostTool } from "./disk.ts";
import { startTestHttpServer, type TestServer } from "./http.ts";

const VERSION = "1.2.3";

const CONFIG_MAP = `apiVersion: v1
kind: ConfigMap
metadata: { name: {{ .Release.Name }} }
data: { greeting: {{ .Values.greeting | quote }} }
`;

/**
 * Serves version 1.2.3 of the chart `hello`. The default template puts the value `greeting` into a ConfigMap. Stopping
 * the server deletes its directory.
 */
export async function startChartRepository(template = CONFIG_MAP): Promise<TestServer> {
  const directory = mkdtempSync(join(tmpdir(), "corium-charts-"));
  const chart = `apiVersion: v2\nname: hello\nversion: ${VERSION}\n`;
  mkdirSync(join(directory, "hello/templates"), { recursive: true });
  writeFileSync(join(directory, "hello/Chart.yaml"), chart);
  writeFileSync(join(directory, "hello/values.yaml"), "greeting: hello\n");
  writeFileSync(join(directory, "hello/templates/config.yaml"), template);
  await runHostTool(["tar", "--create", "--gzip", "--file", join(directory, "hello.tgz"), "-C", directory, "hello"]);
  const entry = `{ apiVersion: v2, name: hello, version: ${VERSION}, urls: [hello.tgz] }`;
  writeFileSync(join(directory, "index.yaml"), `apiVersion: v1\nentries:\n  hello: [${entry}]\n`);
  const server = startTestHttpServer({ directory });
  return {
    ...server,
    stop: () => {
      server.stop();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
