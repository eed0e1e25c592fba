/** Tests pausing and resuming a cluster's backups with `backup.enabled` in its file. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { createClusterSite } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(180_000);

const NAMES = ["c1", "w1"];
const SECRET_PATH = "/etc/corium/secrets/s3";
const site = createClusterSite();
afterAll(() => site.close());

async function applyBackups(enabled: boolean, flags = "--yes"): Promise<string> {
  const s3 = {
    endpoint: "https://s3.test",
    bucket: "shop",
    accessKeyId: "id",
    secretAccessKeyFrom: { file: SECRET_PATH },
  };
  const backup = { enabled, s3, volumes: {} };
  site.write(
    NAMES,
    `all: ${JSON.stringify({ cluster: { name: "shop", endpoint: "10.0.0.50" }, volumes: {}, backup })}`,
  );
  const { status, all } = await site.apply(flags);
  expect(status, all).toBe(0);
  return all;
}

const listTimers = (): readonly boolean[] =>
  NAMES.map((name) => site.node(name).machine.text("/etc/systemd/system/corium-backup.timer") !== undefined);

test("a pause removes the timers of controllers and workers, and resuming needs no secret", async () => {
  for (const [at, name] of NAMES.entries())
    (await site.boot(name, 11 + at)).machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
  site.operator.put("key.txt", "the bucket's key");
  await applyBackups(true, "--yes --secret s3=key.txt");
  expect(listTimers()).toEqual([true, true]);
  expect(await applyBackups(false)).toContain("backups are disabled; existing backups are kept");
  expect(listTimers()).toEqual([false, false]);
  expect(await applyBackups(false)).toContain("no change");
  await applyBackups(true);
  expect(listTimers()).toEqual([true, true]);
  for (const name of NAMES) expect(site.node(name).machine.text(SECRET_PATH)).toContain("the bucket's key");
});
