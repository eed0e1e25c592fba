import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { type Socket, createServer } from "node:net";
import { openNodeConnection } from "../../lib/client/connection.ts";
import { realLargeFiles } from "../../lib/host/large-files.ts";
import { realRandom } from "../../lib/host/random.ts";
import { enrollScriptedNode } from "../../test/support/scripted-apply.ts";
import type { CctlContext } from "../cli/context.ts";
import { plainColorizer } from "../output/printable.ts";
import { openCctlStore } from "../store/store.ts";
import { queryNodeStatuses } from "./query-nodes.ts";
import { fakeApiServerProbe, noPrograms, offlineHttp } from "../../test/support/run-cctl.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const cleanups: (() => unknown)[] = [];
afterEach(() => {
  for (const close of cleanups.splice(0)) close();
});

/** Opens two ports that accept a connection, send nothing, and close only once both are connected. */
async function silentPair(): Promise<readonly string[]> {
  const callers: Socket[] = [];
  const listen = async (): Promise<string> => {
    const server = createServer((socket) => {
      if (callers.push(socket) === 2) for (const caller of callers) caller.destroy();
    });
    cleanups.push(() => server.close());
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return `127.0.0.1:${(server.address() as { port: number }).port}`;
  };
  return [await listen(), await listen()];
}

test("queries all known nodes in parallel, lists each once and prints nothing", async () => {
  const { host, node } = await enrollScriptedNode(
    () => ({ body: { hostname: "node1" } }),
    () => ({}),
  );
  cleanups.push(() => node.close());
  const store = openCctlStore(host.files, "/home/ann/.corium");
  const [first = "", second = ""] = await silentPair();
  const fingerprint = (letter: string): string => `SHA256:${letter.repeat(43)}`;
  await store.pin({ address: "127.0.0.1:1", fingerprint: fingerprint("A"), name: "node10" }, host.clock);
  await store.pin({ address: first, fingerprint: fingerprint("A") }, host.clock);
  await store.pin({ address: second, fingerprint: fingerprint("B"), name: "node2" }, host.clock);
  const printed: string[] = [];
  const print = (text: string): void => void printed.push(text);
  const { signal } = new AbortController();
  const context: CctlContext = {
    io: {
      out: print,
      err: print,
      readStdin: async () => Buffer.from(""),
      env: {},
      isTerminal: false,
      columns: 80,
      signal,
    },
    files: host.files,
    largeFiles: realLargeFiles,
    openConnection: openNodeConnection,
    probeApiServer: fakeApiServerProbe,
    http: offlineHttp,
    exec: noPrograms,
    clock: host.clock,
    random: realRandom,
    store,
    output: "json",
    hasYesFlag: false,
    paint: plainColorizer,
    notify: () => undefined,
  };
  const results = await queryNodeStatuses(context);
  if (!results.ok) throw new Error(results.error.message);
  const summaries = results.value.map(({ name, status }) => [
    name,
    status.ok ? status.value.node.hostname : status.error.message,
  ]);
  expect(summaries).toEqual([
    ["node1", "node1"],
    ["node2", expect.stringContaining("closed the connection")],
    ["node10", expect.stringContaining("closed the connection")],
  ]);
  expect(printed).toEqual([]);

  const late = await queryNodeStatuses(context, { names: ["node2"], withinMs: 50 });
  expect(late).toMatchObject({
    value: [{ status: { error: { code: "unreachable", message: expect.stringMatching(/in time$/) } } }],
  });
});
