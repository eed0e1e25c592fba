import { describe, expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { listSecretFields } from "../../config/secrets/secrets.ts";
import { parseJoinToken } from "../../config/values/token.ts";
import { fail } from "../../lib/core/app-error.ts";
import { fakeCluster } from "../../test/support/fake-cluster.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { realRandom } from "../../lib/host/random.ts";
import { runBootstrap } from "./bootstrap.ts";
import { inspectAndPlanBootstrap } from "./inspect.ts";
import {
  type FirstBootMachine,
  createFirstBootMachine,
  createFakeBootstrapServices,
  createFakeJoinToken,
  readFakeBootstrapStatus,
} from "../../test/support/first-boot.ts";
import { k0sOf } from "../../test/support/fake-k0s.ts";

describe("first boot of a joining node", () => {
  test("stops a worker with an invalid join token before any change, and continues with a valid one", async () => {
    const node = createFirstBootMachine(`role: worker
node: {name: w1}
cluster: {endpoint: k.example}
join: {tokenFrom: {file: /var/lib/corium/token}}
`);
    node.host.setHttp(fakeCluster().http);
    const mint = async (nowMs: number) => createOperatorCa({ commonName: "cluster", nowMs, random: realRandom });
    const [old, ca] = [await mint(0), await mint(node.host.clock.nowMs())];
    node.host.put("/var/lib/corium/token", createFakeJoinToken("kubelet-bootstrap", old.certificate));
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    expect(readFakeBootstrapStatus(node)?.error?.join("\n")).toContain("the cluster CA in join.tokenFrom expired on ");
    node.host.put("/var/lib/corium/token", createFakeJoinToken("controller-bootstrap", ca.certificate));
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    const errorText = readFakeBootstrapStatus(node)?.error?.join("\n") ?? "";
    expect(errorText).toContain("contains a join token for a controller, but this node is a worker");
    expect(errorText).toContain("cctl join-token CONTROLLER --role worker");
    expect(errorText).not.toContain("abcdef.0123456789abcdef");
    expect(node.host.text("/etc/hostname")).toBeUndefined();
    expect(node.host.text("/etc/k0s/join-token")).toBeUndefined();
    const validToken = createFakeJoinToken("kubelet-bootstrap", ca.certificate);
    node.host.put("/var/lib/corium/token", validToken.slice(0, -40));
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
    expect(readFakeBootstrapStatus(node)?.error?.join("\n")).toContain("join.tokenFrom is not a valid k0s join token");
    expect(node.host.text("/etc/hostname")).toBeUndefined();
    node.host.put("/var/lib/corium/token", `${validToken}\n`);
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(node.host.text("/etc/k0s/join-token")).toBe(`${validToken}\n`);
    expect(readFakeBootstrapStatus(node)?.warnings?.join()).toContain(
      'points to "192.0.2.10", but the cluster endpoint is "k.example"',
    );
    expect(node.state.operations.list().map(({ phase }) => phase)).toEqual(["succeeded", "failed", "failed", "failed"]);
  });

  test("does not reuse a stored join token after the token source has changed", async () => {
    const worker = (source: string): string =>
      `role: worker\nnode: {name: w1}\ncluster: {endpoint: 192.0.2.10}\njoin: {tokenFrom: {file: ${source}}}\n`;
    const node = createFirstBootMachine(worker("/var/lib/corium/first"));
    node.host.setHttp(fakeCluster().http);
    const allowInstall = k0sOf(node.host).on("install", { exitCode: 1, stderr: "no room" });
    const nowMs = node.host.clock.nowMs();
    const ca = await createOperatorCa({ commonName: "cluster", nowMs, random: realRandom });
    const token = createFakeJoinToken("kubelet-bootstrap", ca.certificate);
    node.host.put("/var/lib/corium/first", token.replaceAll(/.{76}/g, "$&\n"));
    const errorText = async (): Promise<string> => {
      expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
      return readFakeBootstrapStatus(node)?.error?.join("\n") ?? "";
    };
    expect(await errorText()).toContain("no room");
    expect(node.host.text("/etc/k0s/join-token")).toBe(`${token}\n`);
    // The source provided the token only once, so the next attempt uses the stored copy.
    await node.host.files.remove("/var/lib/corium/first");
    expect(await errorText()).toContain("no room");
    node.host.put("/usr/share/corium/config.yaml", worker("/var/lib/corium/second"));
    expect(await errorText()).toContain("failed to read /var/lib/corium/second");
    node.host.put(
      "/var/lib/corium/second",
      createFakeJoinToken("kubelet-bootstrap", ca.certificate, "https://192.0.2.11:6443"),
    );
    allowInstall();
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(node.host.text("/etc/k0s/join-token")).not.toBe(`${token}\n`);
  });

  describe("checks against the cluster before a joining node changes anything", () => {
    const joining = async (role: "worker" | "controller") => {
      const node = createFirstBootMachine(`role: ${role}
node: {name: n2}
cluster: {endpoint: 192.0.2.10}
join: {tokenFrom: {file: /var/lib/corium/token}}
raid:
  - {name: data, level: 1, devices: [{serial: A}, {serial: B}], mountPoint: /var/lib/k0s}
`);
      const nowMs = node.host.clock.nowMs();
      const authority = await createOperatorCa({ commonName: "cluster", nowMs, random: realRandom });
      const [user, port] = role === "worker" ? ["kubelet-bootstrap", 6443] : ["controller-bootstrap", 9443];
      node.host.put(
        "/var/lib/corium/token",
        createFakeJoinToken(user, authority.certificate, `https://192.0.2.10:${port}`),
      );
      const cluster = fakeCluster(authority);
      node.host.setHttp(cluster.http);
      return { of: node, cluster };
    };
    const errorText = (node: FirstBootMachine): string => readFakeBootstrapStatus(node)?.error?.join("\n") ?? "";
    const expectUntouched = (node: FirstBootMachine): void => {
      expect(node.host.text("/etc/hostname")).toBeUndefined();
      expect(node.host.text("/etc/k0s/join-token")).toBeUndefined();
      expect(node.destroyed).toEqual([]);
    };

    test.each(["worker", "controller"] as const)(
      "refuses a %s whose name another machine uses, shows both machines, and joins once the name is free",
      async (role) => {
        const { of: node, cluster } = await joining(role);
        const status = {
          nodeInfo: { machineID: "other", systemUUID: "u" },
          addresses: [{ type: "InternalIP", address: "192.0.2.77" }],
          conditions: [{ type: "Ready", status: "True" }],
        };
        cluster.nodes.set("n2", { status });
        expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
        expect(errorText(node)).toContain(
          "a node named 'n2' already exists in the cluster: machine other, 192.0.2.77, ready",
        );
        expect(readFakeBootstrapStatus(node)?.errorCode).toBe("name-taken");
        expect(errorText(node)).toContain("this machine's ID is 0123456789abcdef0123456789abcdef");
        expectUntouched(node);
        cluster.nodes.delete("n2");
        expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
        expect(node.state.baseline.get()?.hostname).toBe("n2");
      },
    );

    test("refuses a controller with the name of an existing etcd member without asking etcd to add it", async () => {
      const { of: node, cluster } = await joining("controller");
      cluster.members = [{ metadata: { name: "n2" }, status: { peerAddress: "192.0.2.20" } }];
      expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
      expect(errorText(node)).toContain("etcd already has a member 'n2' at 192.0.2.20");
      expectUntouched(node);
      expect(cluster.asked.filter((request) => request.startsWith("POST"))).toEqual([]);
    });

    test.each(["worker", "controller"] as const)("reports a rejected %s token as expired or revoked", async (role) => {
      const { of: node, cluster } = await joining(role);
      cluster.isTokenRefused = true;
      expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
      expect(errorText(node)).toContain("the cluster rejected the join token (401): it has expired or was revoked");
      expect(errorText(node)).toContain("cctl join-token");
      expectUntouched(node);
      expect(JSON.stringify([errorText(node), node.state.operations.list(), node.host.calls])).not.toContain(
        "0123456789abcdef.",
      );
    });

    test("waits for a cluster that responds only after hours, and changes nothing meanwhile", async () => {
      const { of: node, cluster } = await joining("controller");
      cluster.silentFor = 2_000;
      node.host.setHttp((request) => {
        if (cluster.silentFor > 0) expectUntouched(node);
        return cluster.http(request);
      });
      const fromMs = node.host.clock.monotonicMs();
      expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
      expect(node.host.clock.monotonicMs() - fromMs).toBeGreaterThan(2 * 3_600_000);
    });

    test("starts again with a token that replaces one whose server never responds", async () => {
      const { of: node, cluster } = await joining("worker");
      const good = node.host.text("/var/lib/corium/token") ?? "";
      const authority = parseJoinToken(good)?.certificateAuthority ?? "";
      node.host.put("/var/lib/corium/token", createFakeJoinToken("kubelet-bootstrap", authority, "https://typo:6443"));
      node.host.setHttp(async (request) => {
        if (!request.url.includes("typo")) return cluster.http(request);
        node.host.put("/var/lib/corium/token", good);
        return fail("dns", "failed to resolve typo");
      });
      expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
      expect(node.host.text("/etc/k0s/join-token")).toBe(`${good}\n`);
    });
  });

  test.each(["10.9.0.1", "tokens.example.net"])(
    "fetches a token from %s, which only the overlay can reach, after the overlay is up",
    async (server) => {
      const text = `role: worker
join: { tokenFrom: { url: "https://${server}/t", waitFor: 30m } }
wireguard:
  - name: wg0
    address: 10.9.0.2/24
    privateKeyFrom: { url: "https://keys.example.net/k" }
    peers: [{ publicKey: "oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=", allowedIPs: [10.9.0.1/32] }]
`;
      const node = createFirstBootMachine(text);
      node.host.programs.set(
        "getent",
        ({ argv }) => `${argv[2] === "keys.example.net" ? "192.0.2.1" : "10.9.0.1"} STREAM\n`,
      );
      const { document } = parseDocument(text, { nowMs: 0 });
      if (document === undefined) throw new Error("no document");
      const planned = await inspectAndPlanBootstrap(
        createFakeBootstrapServices(node),
        document,
        "",
        listSecretFields(document),
      );
      if (!planned.ok) throw new Error(planned.error.message);
      const steps = planned.value.plan.steps.map(({ id, title }) => `${id}: ${title}`);
      const at = (step: string): number => steps.findIndex((each) => each.startsWith(step));
      expect(steps[at("secrets:")]).toBe("secrets: fetch wireguard[wg0].privateKeyFrom");
      expect(steps[at("secrets:overlay:")]).toBe("secrets:overlay: fetch join.tokenFrom through the overlay");
      expect(at("wireguard:wg0:")).toBeLessThan(at("secrets:overlay:"));
      expect(at("secrets:overlay:")).toBeLessThan(at("k0s:install:"));
    },
  );
});
