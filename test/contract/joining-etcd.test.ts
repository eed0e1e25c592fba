// budget: 300 s
/** Tests joins that are interrupted, refused or delayed, matching the behavior observed with a real k0s. */
import { afterEach, describe, expect } from "bun:test";
import { rmSync } from "node:fs";
import { createRealHost } from "../../lib/host/real.ts";
import { removeJoiningEtcdPeer, readEtcdMembers, readJoiningEtcdPeers } from "../../k0s/cluster/query.ts";
import { probeEtcdPeers, readOwnEtcdPeerAddress } from "../../k0s/cluster/etcd-peers.ts";
import { findJoinProblem } from "../../k0s/join-problem.ts";
import type { ExecRequest } from "../../lib/core/ports.ts";
import { testNeeding } from "../runner/needs.ts";
import { fakeHost } from "../support/fake-host.ts";
import { until } from "../../sandbox/until.ts";
import { type SimulatedController, createControllerPool } from "./controllers.ts";
import { execK0sUnderTest } from "./node.ts";

const NEEDS = ["the stand-in"];
const controllers = createControllerPool(8);
afterEach(() => controllers.dispose());

/** Returns a running controller, and a second one that is registered in etcd but has no data. */
async function interruptJoin(): Promise<readonly [SimulatedController, SimulatedController]> {
  const [a, b] = [await controllers.open(1), await controllers.open(2)];
  await a.start();
  b.k0s.write("/etc/k0s/sim-faults/join-cut", "");
  expect(await b.begin(await a.token()).exited).toBe(137);
  b.k0s.write("/etc/k0s/sim-faults/speed", "500");
  await b.k0s.run(["version"]);
  return [a, b];
}

describe("a join interrupted in its half-second critical window", () => {
  testNeeding(
    NEEDS,
    "leaves a nameless member, and a retry from the same address is refused",
    async () => {
      const [a, b] = await interruptJoin();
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
    "blocks all other joins until a running controller removes the member",
    async () => {
      const [a, b] = await interruptJoin();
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
  "a half-joined member is recognized from the k0s log and removed through a controller, and its machine then joins by itself",
  async () => {
    const [a, b] = await interruptJoin();
    const refused = b.begin(await a.token());
    expect(await refused.exited).toBe(1);
    expect(findJoinProblem((await refused.log()).trim().split("\n"))?.code).toBe("half-member");

    const host = { ...fakeHost(), exec: (request: ExecRequest) => execK0sUnderTest(a.k0s, request) };
    expect(await readJoiningEtcdPeers(host)).toEqual({ ok: true, value: [b.address] });
    expect(await readEtcdMembers(host)).toMatchObject({ value: [{ name: "c1" }] });
    expect(await removeJoiningEtcdPeer(host, b.address)).toMatchObject({ ok: true });
    b.k0s.write("/etc/k0s/sim-faults/speed", "20");
    rmSync(b.k0s.host("/etc/k0s/sim-faults/join-cut"));
    b.begin(await a.token());
    await until("it joined", async () => (await a.members()).join() === "c1,c2");
    expect(await readJoiningEtcdPeers(host)).toEqual({ ok: true, value: [] });
  },
  90_000,
);

testNeeding(
  NEEDS,
  "without quorum, etcd commands hang and k0s keeps running",
  async () => {
    const [a, b] = [await controllers.open(1), await controllers.open(2)];
    const running = await a.start();
    const other = await b.start(await a.token());
    await other.stop();
    await until("no leader", async () => (await a.kubectl("get", "--raw", "/readyz")).exitCode === 1);
    for (const argv of [["member-list"], ["leave", "--peer-address", b.address]]) {
      const command = a.k0s.start(["etcd", ...argv]);
      await until("a second retry", async () => /(etcdserver: request timed out.*\n.*){2}/.test(await command.log()));
      process.kill(command.pid, "SIGKILL");
      expect(await command.exited).toBe(137);
      expect(await command.log()).toMatch(/^(\{"level":"warn".*\n)+$/);
    }
    expect(await Promise.race([running.exited, Bun.sleep(0)])).toBeUndefined();
  },
  90_000,
);

testNeeding(
  NEEDS,
  "removing an unknown peer fails",
  async () => {
    const a = await controllers.open(1);
    await a.start();
    const result = await a.k0s.run(["etcd", "leave", "--peer-address", "10.99.0.78"]);
    expect(result).toEqual({ exitCode: 1, stdout: "", stderr: "Error: peer not found: https://10.99.0.78:2380\n" });
  },
  90_000,
);

describe("a token that is refused", () => {
  const readJoinError = async (token: string): Promise<string> => {
    const b = await controllers.open(2);
    b.k0s.write("/etc/k0s/sim-faults/speed", "500");
    const ended = b.begin(token);
    expect(await ended.exited).toBe(1);
    return (await ended.log()).split("\n").at(-2) ?? "";
  };

  testNeeding(
    NEEDS,
    "makes a controller exit with the reason",
    async () => {
      const a = await controllers.open(1);
      await a.start();
      const revoked = await a.token();
      const decoded = new TextDecoder().decode(Bun.gunzipSync(Buffer.from(revoked, "base64")));
      const id = /token: (\w+)\./.exec(decoded)?.[1] ?? "";
      await a.k0s.run(["token", "invalidate", id], { env: { K0S_SIM_API: `https://${a.address}:6443` } });
      expect(await readJoinError(revoked)).toBe(
        `Error: failed to join controller: failed to join existing cluster via https://${a.address}:9443: the server has asked for the client to provide credentials`,
      );
      const joining = "Error: failed to join controller: failed to create join client";
      expect(await readJoinError(await a.token("worker"))).toBe(
        `${joining}: wrong token type kubelet-bootstrap, expected type: controller-bootstrap`,
      );
      const whole = await a.token();
      expect(await readJoinError(whole.slice(0, Math.floor(whole.length / 8) * 4))).toBe(
        `${joining}: failed to decode token: unexpected EOF`,
      );
      expect(await readJoinError("Garba!ge")).toBe(
        `${joining}: failed to decode token: illegal base64 data at input byte 5`,
      );
    },
    90_000,
  );

  testNeeding(
    NEEDS,
    "makes a worker retry forever, but a controller token makes it exit",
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
  "probing the peer ports shows which members are up, even without quorum",
  async () => {
    const [a, b] = [await controllers.open(1), await controllers.open(2)];
    await a.start();
    const other = await b.start(await a.token());
    const real = createRealHost();
    const readText = (path: string) => real.files.readText(a.k0s.host(path));
    const host = { ...real, files: { ...real.files, readText } };
    expect(await readOwnEtcdPeerAddress(host)).toBe(a.address);
    const probe = () => probeEtcdPeers(host, a.address);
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
