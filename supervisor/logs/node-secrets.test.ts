import { expect, test } from "bun:test";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Files } from "../../lib/core/ports.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createNodeSecretMasker } from "./node-secrets.ts";

const [OWN_SECRET_FILE, REFERENCED_SECRET_FILE] = ["/etc/corium/secrets/vrrp", "/srv/away/token"];

/** Creates a masker whose host calls `before` ahead of each file read. */
function masker(before: (path: string) => Promise<unknown> | undefined) {
  const host = fakeHost();
  host.put(OWN_SECRET_FILE, "hunter-2-x\n");
  host.put(nodePaths().config, `role: worker\njoin: { tokenFrom: { file: ${REFERENCED_SECRET_FILE} } }\n`);
  const read: Files["read"] = async (path, options) => {
    await before(path);
    return host.files.read(path, options);
  };
  return createNodeSecretMasker({
    host: { ...host, files: { ...host.files, read } },
    paths: nodePaths(),
    state: createInMemoryState(),
  });
}

test("masks the node's own secret even if reading it is slow", async () => {
  const mask = await masker((path) => (path === OWN_SECRET_FILE ? Bun.sleep(2_200) : undefined))();
  expect(mask("tried hunter-2-x")).toBe("tried <secret>");
});

test("reads a referenced file on a hung disk only once across log pages", async () => {
  let reads = 0;
  const loadMask = masker((path) => (path === REFERENCED_SECRET_FILE ? new Promise(() => (reads += 1)) : undefined));
  const masks = await Promise.all([loadMask(), loadMask(), loadMask()]);
  expect([reads, masks[2]("tried hunter-2-x")]).toEqual([1, "tried <secret>"]);
});

test("masks a token in the query of the upgrade source", async () => {
  const host = fakeHost();
  host.put(nodePaths().config, 'role: single\nupgrades: {source: {url: "https://a.example.net/b?sig=long-s3cret"}}\n');
  const mask = await createNodeSecretMasker({ host, paths: nodePaths(), state: createInMemoryState() })();
  expect(mask("tried long-s3cret")).toBe("tried <secret>");
});
