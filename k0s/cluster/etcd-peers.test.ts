import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { createSimAuthority, issueSimCertificate } from "../../test/qemu/k0s-sim/certificates.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { hasJoinedEtcd } from "./etcd-peers.ts";

const PKI = "/var/lib/k0s/pki/etcd";
const authority = await createSimAuthority("etcd-ca");
const peer = await issueSimCertificate(authority, { commonName: "n3", organization: "etcd-peer", sans: ["192.0.2.3"] });

const member = (number: number, isLearner = false) => ({ peerURLs: [`https://192.0.2.${number}:2380`], isLearner });
const JOINED = [member(1), member(2), member(3)];
const LEARNING = [member(1), member(2), member(3, true)];

test.each([
  ["every other member lists it as a voter", [JOINED, JOINED, JOINED], true],
  ["the others list it as a learner, whatever its own list says", [LEARNING, LEARNING, JOINED], false],
  ["one member has not learned of its promotion", [JOINED, LEARNING, JOINED], false],
  ["one member does not respond", [JOINED, undefined, JOINED], false],
  ["the others do not list it", [JOINED.slice(0, 2), JOINED.slice(0, 2), JOINED], false],
  ["its own etcd does not respond", [JOINED, JOINED, undefined], false],
  ["it has founded a cluster of its own", [JOINED, JOINED, [member(3)]], false],
])("the third controller's join, when %s", async (_, lists, expected) => {
  const host = fakeHost({
    files: { [`${PKI}/ca.crt`]: authority.cert, [`${PKI}/peer.crt`]: peer.cert, [`${PKI}/peer.key`]: "key" },
    http: async ({ url }) => {
      const list = lists[Number(new URL(url).hostname.at(-1)) - 1];
      return list ? ok({ status: 200, url, body: Buffer.from(JSON.stringify(list)) }) : fail("refused", "refused");
    },
  });
  expect(await hasJoinedEtcd(host)).toBe(expected);
});
