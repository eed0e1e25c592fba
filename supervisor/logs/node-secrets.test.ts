import { expect, test } from "bun:test";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Files } from "../../lib/core/ports.ts";
import { memoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { secretMasker } from "./node-secrets.ts";

const [OWN, NAMED] = ["/etc/corium/secrets/vrrp", "/srv/away/token"];

/** `before` comes before each read of a file. */
function masker(before: (path: string) => Promise<unknown> | undefined) {
  const host = fakeHost();
  host.put(OWN, "hunter-2-x\n");
  host.put(nodePaths().config, `role: worker\njoin: { tokenFrom: { file: ${NAMED} } }\n`);
  const read: Files["read"] = async (path, options) => {
    await before(path);
    return host.files.read(path, options);
  };
  return secretMasker({ host: { ...host, files: { ...host.files, read } }, paths: nodePaths(), state: memoryState() });
}

test("a node that was slow to read its own secret showed it", async () => {
  const mask = await masker((path) => (path === OWN ? Bun.sleep(2_200) : undefined))();
  expect(mask("tried hunter-2-x")).toBe("tried <secret>");
});

test("a named file on a disk that hangs took one more thread with each page of a log", async () => {
  let reads = 0;
  const look = masker((path) => (path === NAMED ? new Promise(() => (reads += 1)) : undefined));
  const masks = await Promise.all([look(), look(), look()]);
  expect([reads, masks[2]("tried hunter-2-x")]).toEqual([1, "tried <secret>"]);
});
