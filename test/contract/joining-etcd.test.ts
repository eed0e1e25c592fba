// budget: 300 s
/** Joins that are cut, refused or have to wait, as a real k0s was seen to treat them. */
import { afterEach, describe, expect } from "bun:test";
import { rmSync } from "node:fs";
import { realHost } from "../../lib/host/real.ts";
import { freeUnfinished, readMembers, readUnfinished } from "../../k0s/cluster/ask.ts";
import { probePeers, readOwnPeerAddress } from "../../k0s/cluster/etcd-peers.ts";
import { joinProblem } from "../../k0s/join-problem.ts";
import type { ExecRequest } from "../../lib/core/ports.ts";
import { testNeeding } from "../runner/needs.ts";
import { fakeHost } from "../support/fake-host.ts";
import { until } from "../../sandbox/until.ts";
import { type Controller, openControllers } from "./controllers.ts";
import { run } from "./node.ts";

const NEEDS = ["the stand-in"];
const controllers = openControllers(8);
afterEach(() => controllers.dispose());

/** A running controller, and another that has a place in etcd and no data. */
async function cutJoin(): Promise<readonly [Controller, Controller]> {
  const [a, b] = [await controllers.open(1), await controllers.open(2)];
  await a.start();
  b.k0s.write("/etc/k0s/sim-faults/join-cut", "");
  expect(await b.begin(await a.token()).exited).toBe(137);
  b.k0s.write("/etc/k0s/sim-faults/speed", "500");
  await b.k0s.run(["version"]);
  return [a, b];
}

describe("a join that was cut within its half second", () => {
  testNeeding(
    NEEDS,
    "leaves a member without a name, and its machine is refused for its own address",
    async () => {
      const [a, b] = await cutJoin();
      expect((await a.k0s.run(["etcd", "member-list"])).stdout).toBe(
        `{"members":{"":"https://${b.address}:2380","c1":"https://${a.address}:2380"}}\n`,
      );
      const again = b.begin(await a.token());
      expect(await again.exited).toBe(1);
      expect(await again.log()).toEndWith(
        `Error: failed to start controller node components: failed to sync etcd config: failed to synchronize etcd config with existing cluster via https://${a.address}:9443: an error on the server ("etcd member add as learner failed: etcdserver: Peer URLs already exists") has prevented the request from succeeding\n`,
      );
    },
    90_000,
  );

  testNeeding(
    NEEDS,
    "keeps every other controller out until a living one lets go of it",
    async () => {
      const [a, b] = await cutJoin();
      const c = await controllers.open(3);
      c.k0s.write("/etc/k0s/sim-faults/speed", "500");
      const refused = c.begin(await a.token());
      expect(await refused.exited).toBe(1);
      expect(await refused.log()).toContain("etcdserver: too many learner members in cluster");

      c.k0s.write("/etc/k0s/sim-faults/speed", "20");
      c.begin(await a.token());
      const freed = await a.k0s.run(["etcd", "leave", "--peer-address", b.address]);
      expect(freed).toEqual({ exitCode: 0, stdout: "", stderr: "" });
      await until("it joined by itself", async () => (await a.members()).join() === "c1,c3");
    },
    90_000,
  );
});

testNeeding(
  NEEDS,
  "half a member is known by what k0s says, found through a controller and freed; its machine then joins by itself",
  async () => {
    const [a, b] = await cutJoin();
    const refused = b.begin(await a.token());
    expect(await refused.exited).toBe(1);
    expect(joinProblem((await refused.log()).trim().split("\n"))?.code).toBe("half-member");

    const host = { ...fakeHost(), exec: (request: ExecRequest) => run(a.k0s, request) };
    expect(await readUnfinished(host)).toEqual({ ok: true, value: [b.address] });
    expect(await readMembers(host)).toMatchObject({ value: [{ name: "c1" }] });
    expect(await freeUnfinished(host, b.address)).toMatchObject({ ok: true });
    b.k0s.write("/etc/k0s/sim-faults/speed", "20");
    rmSync(b.k0s.host("/etc/k0s/sim-faults/join-cut"));
    b.begin(await a.token());
    await until("it joined", async () => (await a.members()).join() === "c1,c2");
    expect(await readUnfinished(host)).toEqual({ ok: true, value: [] });
  },
  90_000,
);

testNeeding(
  NEEDS,
  "without a majority etcd's commands never return, and k0s goes on",
  async () => {
    const [a, b] = [await controllers.open(1), await controllers.open(2)];
    const running = await a.start();
    const other = await b.start(await a.token());
    await other.stop();
    await until("no leader", async () => (await a.kubectl("get", "--raw", "/readyz")).exitCode === 1);
    for (const argv of [["member-list"], ["leave", "--peer-address", b.address]]) {
      const ran = await a.k0s.run(["etcd", ...argv], { timeoutMs: 3000 });
      expect([ran.exitCode, ran.stdout]).toEqual([137, ""]);
      expect(ran.stderr).toContain("etcdserver: request timed out");
    }
    expect(await Promise.race([running.exited, Bun.sleep(0)])).toBeUndefined();
  },
  90_000,
);

testNeeding(
  NEEDS,
  "a peer that is none can't leave",
  async () => {
    const a = await controllers.open(1);
    await a.start();
    const ran = await a.k0s.run(["etcd", "leave", "--peer-address", "10.99.0.78"]);
    expect(ran).toEqual({ exitCode: 1, stdout: "", stderr: "Error: peer not found: https://10.99.0.78:2380\n" });
  },
  90_000,
);

describe("a token that is refused", () => {
  const controllerSays = async (token: string): Promise<string> => {
    const b = await controllers.open(2);
    b.k0s.write("/etc/k0s/sim-faults/speed", "500");
    const ended = b.begin(token);
    expect(await ended.exited).toBe(1);
    return (await ended.log()).split("\n").at(-2) ?? "";
  };

  testNeeding(
    NEEDS,
    "ends a controller's start with the reason",
    async () => {
      const a = await controllers.open(1);
      await a.start();
      const revoked = await a.token();
      const decoded = new TextDecoder().decode(Bun.gunzipSync(Buffer.from(revoked, "base64")));
      const id = /token: (\w+)\./.exec(decoded)?.[1] ?? "";
      await a.k0s.run(["token", "invalidate", id], { env: { K0S_SIM_API: `https://${a.address}:6443` } });
      expect(await controllerSays(revoked)).toBe(
        `Error: failed to join controller: failed to join existing cluster via https://${a.address}:9443: the server has asked for the client to provide credentials`,
      );
      const joining = "Error: failed to join controller: failed to create join client";
      expect(await controllerSays(await a.token("worker"))).toBe(
        `${joining}: wrong token type kubelet-bootstrap, expected type: controller-bootstrap`,
      );
      const whole = await a.token();
      expect(await controllerSays(whole.slice(0, Math.floor(whole.length / 8) * 4))).toBe(
        `${joining}: failed to decode token: unexpected EOF`,
      );
      expect(await controllerSays("Garba!ge")).toBe(
        `${joining}: failed to decode token: illegal base64 data at input byte 5`,
      );
    },
    90_000,
  );

  testNeeding(
    NEEDS,
    "leaves a worker trying for ever, and one for a controller ends it",
    async () => {
      const a = await controllers.open(1);
      await a.start();
      const w = await controllers.open(2);
      const start = (token: string) => {
        w.k0s.write("/etc/k0s/token", token);
        return w.k0s.start(["worker", "--ignore-pre-flight-checks", "--token-file", "/etc/k0s/token"]);
      };
      const wrong = start(await a.token());
      expect(await wrong.exited).toBe(1);
      expect(await wrong.log()).toEndWith(
        "Error: failed to bootstrap kubelet client configuration: failed to get bootstrap kubeconfig: wrong token type controller-bootstrap, expected type: kubelet-bootstrap\n",
      );
      const revoked = await a.token("worker");
      const decoded = new TextDecoder().decode(Bun.gunzipSync(Buffer.from(revoked, "base64")));
      const id = /token: (\w+)\./.exec(decoded)?.[1] ?? "";
      await a.k0s.run(["token", "invalidate", id], { env: { K0S_SIM_API: `https://${a.address}:6443` } });
      const trying = start(revoked);
      await until("both complaints", async () => {
        const log = await trying.log();
        return (
          log.includes(
            `"Failed to connect to apiserver" err="the server has asked for the client to provide credentials"`,
          ) && log.includes(`err="timed out waiting to connect to apiserver"`)
        );
      });
      expect(await trying.stop()).toBe(1);
    },
    90_000,
  );
});

testNeeding(
  NEEDS,
  "the peer ports tell which members are up, also without a majority",
  async () => {
    const [a, b] = [await controllers.open(1), await controllers.open(2)];
    await a.start();
    const other = await b.start(await a.token());
    const real = realHost();
    const readText = (path: string) => real.files.readText(a.k0s.host(path));
    const host = { ...real, files: { ...real.files, readText } };
    expect(await readOwnPeerAddress(host)).toBe(a.address);
    const probe = () => probePeers(host, a.address);
    const members = (isUp: boolean) => [
      { name: "c1", address: a.address, isUp: true },
      { name: "c2", address: b.address, isUp },
    ];
    expect(await probe()).toEqual({ ok: true, value: members(true) });
    await other.stop();
    expect(await probe()).toEqual({ ok: true, value: members(false) });
  },
  90_000,
);
