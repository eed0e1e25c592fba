import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { valueAtPath } from "./config-values.ts";
import { findResourceTypeByName } from "./resources.ts";
import { openSimObjectStore } from "./store.ts";
import { createSimNodeController } from "./kubelet.ts";

const directory = mkdtempSync(join(tmpdir(), "nodes-"));
const store = openSimObjectStore(join(directory, "db"));
afterAll(() => {
  store.close();
  rmSync(directory, { recursive: true, force: true });
});

const postHeartbeat = (lastHeartbeatTime: string): unknown =>
  store.put({
    apiVersion: "v1",
    kind: "Node",
    metadata: { name: "w1" },
    status: { conditions: [{ type: "Ready", status: "True", lastHeartbeatTime }] },
  });

function readReadyStatus(): unknown {
  const nodes = findResourceTypeByName(store.resources(), "nodes");
  const node = nodes === undefined ? undefined : store.get(nodes, undefined, "w1");
  return valueAtPath((valueAtPath(node, "status", "conditions") as readonly unknown[])[0], "status");
}

describe("the simulator's node controller", () => {
  test("marks a node Unknown only when its heartbeats stop, even if its clock is hours behind", () => {
    let nowMs = 0;
    const poll = createSimNodeController(store, () => nowMs);
    for (const time of ["2020-01-01T00:00:00.000Z", "2020-01-01T00:00:05.000Z"]) {
      postHeartbeat(time);
      nowMs += 39_000;
      poll();
      expect(readReadyStatus()).toBe("True");
    }
    nowMs += 39_000;
    poll();
    expect(readReadyStatus()).toBe("True");
    nowMs += 1000;
    poll();
    expect(readReadyStatus()).toBe("Unknown");
    postHeartbeat("2020-01-01T00:00:10.000Z");
    poll();
    expect(readReadyStatus()).toBe("True");
  });
});
