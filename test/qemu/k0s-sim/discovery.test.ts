import { expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathWithKubernetesTools, testNeeding } from "../../runner/needs.ts";
import { handleResourceRequest } from "./api-server.ts";
import { openSimObjectStore } from "./store.ts";

testNeeding(["kubectl"], "a real kubectl lists the simulator's core and grouped resources", async () => {
  const directory = mkdtempSync(join(tmpdir(), "discovery-"));
  const store = openSimObjectStore(join(directory, "db"));
  store.put({ apiVersion: "v1", kind: "Node", metadata: { name: "press-1" } });
  store.put({ apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web", namespace: "default" } });
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: ({ method, url }) => {
      const { pathname: path, searchParams: query } = new URL(url);
      const call = { method, path, query, body: "", contentType: "", localAddress: "" };
      const { status, json } = handleResourceRequest(store, call, { name: "admin", groups: ["system:masters"] });
      return Response.json(json ?? {}, { status });
    },
  });
  try {
    const kubectl = Bun.spawn(["kubectl", "--server", server.url.origin, "get", "no,deploy", "--output", "name"], {
      env: { HOME: directory, PATH: pathWithKubernetesTools },
    });
    expect(await kubectl.stdout.text()).toBe("node/press-1\ndeployment.apps/web\n");
  } finally {
    await server.stop(true);
    store.close();
    rmSync(directory, { recursive: true, force: true });
  }
});
