// budget: 3600 s
/** A living cluster is not founded a second time, and lets nobody in under a member's name. */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { type Member, prepareMember } from "../harness/cluster.ts";
import {
  authority,
  directory,
  document,
  etcdMembers,
  image,
  joining,
  LONG_MS,
  member,
  operator,
  site,
  switchOnAgain,
  testFounding,
} from "./fleet.ts";

describe("a cluster", () => {
  testFounding();

  test(
    "a founder that is installed again with the same document is refused before any change: its cluster lives",
    async () => {
      await member(11).kill();
      const again = await prepareMember(image, directory, {
        name: "again",
        number: 11,
        site,
        document: member(11).document,
      });
      try {
        await again.start();
        await again.ready();
        await operator.enroll(again.vm(), "again", LONG_MS, again.document);
        await again.vm().console.expect(/this cluster exists already: /, 600_000);
        expect(await again.vm().shell.must("ls -A /etc/k0s; ls -A /var/lib/k0s; hostname")).toBe("corium");
      } finally {
        await again.stop();
      }
      await switchOnAgain(member(11));
    },
    LONG_MS,
  );
});

const TAKEN = [
  { name: "n14", number: 15, role: "worker", says: /the cluster has a node 'n14' already: machine \w{32}/ },
  { name: "n13", number: 16, role: "controller", says: /etcd has a member 'n13' at 192\.168\.77\.13 already/ },
] as const;

describe("a machine that joins under a name that another one has", () => {
  test(
    "as a worker and as a controller: each is told who has it, before anything is changed",
    async () => {
      const twins: Member[] = [];
      try {
        await Promise.all(
          TAKEN.map(async ({ name, number, role, says }) => {
            const token = await operator.must(["join-token", "n11", "--role", role, "--expiry", "1h"], 180_000);
            await Bun.write(join(directory, "tokens", `twin${number}`), token);
            const text = document(role, number, joining(`twin${number}`)).replace(`name: n${number}`, `name: ${name}`);
            const twin = await prepareMember(image, directory, { name: `twin${number}`, number, site, document: text });
            twins.push(twin);
            await twin.start();
            await twin.ready();
            const { shell, console } = twin.vm();
            await shell.must(`mkdir -p /etc/corium; cat >/etc/corium/site-ca.pem <<'END'\n${authority.cert}END\n`);
            await operator.enroll(twin.vm(), twin.name, LONG_MS, text);
            await console.expect(says, LONG_MS);
            expect(await shell.must("ls -A /etc/k0s; ls -A /var/lib/k0s; hostname")).toBe("corium");
          }),
        );
      } finally {
        await Promise.all(twins.map((twin) => twin.stop()));
      }
      expect(Object.keys(await etcdMembers(11)).toSorted()).toEqual(["n11", "n12", "n13"]);
    },
    LONG_MS,
  );
});
