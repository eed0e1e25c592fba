// needs: root, restic, setfattr
/** Restores volumes with the real cctl, API, first boot and restic. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdirSync, readFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import type { VolumeSnapshotsAnswer } from "../../api/volume-restore.ts";
import { BUNDLES_DIRECTORY } from "../../k0s/pods/directory-users.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { seededBytes, testSeed } from "../support/seed.ts";
import {
  DATABASE,
  DESTINATION,
  DISK,
  NAMED,
  NEVER_COPIED,
  PASSWORD,
  PHOTOS,
  ROOT,
  TREES,
  describeTree,
  repositoryPath,
  shell,
} from "./depot.ts";
import { Killed, MOUNT_TABLE, type TestMachine, createBlankMachine, renderDocument, workstation } from "./machine.ts";

setDefaultTimeout(300_000);
testSeed();

const RESTORE = "restore n3 /n1.age --config /n3.yaml --powered-off n1 --yes";
const RESTORE_CLAIM = "volume restore n3 shop/db --no-backup --yes";
const POD_MOUNT = "/var/lib/kubelet/pods/1f3a/volumes/kubernetes.io~local-volume/pvc-1";

/** Chooses one point in each of `count` equal parts of 1 to `total`. */
const choosePoints = (total: number, count: number): readonly number[] =>
  [...seededBytes(count)].map((byte, part) => 1 + Math.floor(((part + byte / 256) * total) / count));

async function expectCctl(machine: TestMachine, command: string, status = 0): Promise<string> {
  const result = await machine.cctl(command);
  expect(result.status, result.all).toBe(status);
  await machine.settled();
  return result.all;
}

async function expectAllRestored({ seen }: TestMachine, database = TREES.database): Promise<void> {
  expect(await Promise.all([DATABASE, PHOTOS, NAMED].map(describeTree))).toEqual([database, TREES.photos, TREES.named]);
  expect(seen.volumesAtK0sInstall).toEqual([true, true, true]);
  expect(readdirSync(`${DISK}/volumes`).toSorted()).toEqual([
    ".corium-origin",
    "pvc-1_shop_db",
    "pvc-2_shop_photos",
    "pvc-5_shop_uploads",
  ]);
  expect(readdirSync(DISK).toSorted()).toEqual([".corium-origin", "named", "volumes"]);
}

/** Kills the node's process before the nth of its matching calls. Returns a function that counts those calls. */
function killAtCall({ faults }: TestMachine, at: number, pattern = /^(mkdir|restic|sync|rename|cp|rm)/): () => number {
  let calls = 0;
  faults.beforeCall = (call) => {
    if (pattern.test(call) && (calls += 1) === at) throw new Killed();
  };
  return () => calls;
}

async function withDestinationChanged(script: string, work: () => Promise<unknown>): Promise<void> {
  await shell(`cp -a ${DESTINATION} ${ROOT}/intact; rm -rf ${ROOT}/restic; ${script}`);
  try {
    await work();
  } finally {
    await shell(`rm -rf ${DESTINATION} ${ROOT}/restic; mv ${ROOT}/intact ${DESTINATION}`);
  }
}

const DAMAGE_NEWEST_COPY = `find ${repositoryPath("n2")}/data -type f -exec dd if=/dev/zero of={} bs=32 count=1 conv=notrunc \\;`;

describe("a blank machine", () => {
  test("gets each newest good copy of its predecessors before k0s is installed, as the dry run says", async () => {
    const machine = await createBlankMachine();
    const listDestination = () => shell(`find ${DESTINATION} -mindepth 1 -printf '%p %T@\\n' | sort`);
    const before = await listDestination();
    const plan = await expectCctl(machine, `${RESTORE} --dry-run`);
    expect(plan.replaceAll(/snapshot \w+/g, "snapshot ID")).toContain(`  volume data:
    - shop/db: will be restored from the copy of 2026-01-02T00:00:00.000Z (snapshot ID of n2)
    - shop/new: NO COPY was found, so its pods cannot start
    - shop/photos: will be restored from the copy of 2026-01-01T00:00:00.000Z (snapshot ID of n1)
    - shop/uploads: will be restored from the copy of 2026-01-01T00:00:00.000Z (snapshot ID of n1), which has no files
    - ${NAMED}: will be restored from the copy of 2026-01-01T00:00:00.000Z (snapshot ID of n1)
    - warning: not restored, because the cluster or the document does not have them: shop/deleted
`);
    expect(plan).not.toMatch(/too old|files in volumes/);
    expect([readdirSync(DISK), machine.state.meta.get("volume-restore")]).toEqual([[], undefined]);
    expect(await listDestination()).toBe(before);

    const output = await expectCctl(machine, RESTORE);
    expect(output).toMatch(/^shop\/db: restored from the copy of 2026-01-02/m);
    await expectAllRestored(machine);
    await shell(`rm ${DESTINATION}/takeover-*.json`);
    expect(await listDestination()).toBe(before);
    const { fake, state, seen } = machine;
    const traces = [output, seen.argv, state.meta.get("volume-restore"), fake.paths().map((path) => fake.text(path))];
    expect(JSON.stringify(traces)).not.toMatch(new RegExp(`${PASSWORD}|AGE-SECRET-KEY`));
  });

  test("starts a claim empty if the document excludes it from backups", async () => {
    const machine = await createBlankMachine();
    workstation.put("/exclude.yaml", renderDocument("n3").replace('"directories"', '"exclude":["shop/n*"],$&'));
    const output = await expectCctl(machine, RESTORE.replace("n3.yaml", "exclude.yaml"));
    expect(output).toMatch(/^shop\/new: .*exclude/m);
    expect(readdirSync(NEVER_COPIED)).toEqual([]);
  });

  test("needs a choice for data of unknown origin, and none for an empty directory", async () => {
    const machine = await createBlankMachine();
    await shell(`mkdir -p ${DATABASE} ${NAMED} ${PHOTOS}/sub; echo other | tee ${DATABASE}/rows ${NAMED}/rows`);
    expect(await expectCctl(machine, RESTORE, 1)).toMatch(
      /shop\/db:\n +disk: .*unknown origin, 6 B, last changed 20.*\n +backup: the copy of 2026-01-02.*1.*MiB/,
    );
    expect(machine.state.operations.list()).toEqual([]);
    await expectCctl(machine, `${RESTORE} --prefer backup --prefer ${NAMED}=disk`);
    expect(await Promise.all([DATABASE, PHOTOS].map(describeTree))).toEqual([TREES.database, TREES.photos]);
    expect(await shell(`cat ${NAMED}/rows`)).toBe("other\n");
  });

  test("stops its first boot at data that the plan could not see, and continues with a choice", async () => {
    const machine = await createBlankMachine();
    machine.faults.beforeCall = () => {
      machine.faults.beforeCall = undefined;
      mkdirSync(DATABASE, { recursive: true });
      writeFileSync(`${DATABASE}/rows`, "unseen");
    };
    const command = `${RESTORE} --prefer backup`;
    expect(await expectCctl(machine, command, 1)).toMatch(/--prefer shop\/db=disk\n.*--prefer shop\/db=backup/);
    expect([readdirSync(DISK), readFileSync(`${DATABASE}/rows`, "utf8")]).toEqual([["volumes"], "unseen"]);
    expect(machine.seen.volumesAtK0sInstall).toEqual([]);
    await expectCctl(machine, command);
    await expectAllRestored(machine);
  });

  test("keeps data without a record of its origin if its files match the copy", async () => {
    await expectCctl(await createBlankMachine(), RESTORE);
    await shell(`mv ${DATABASE} ${ROOT}/left`);
    const machine = await createBlankMachine();
    await shell(`mkdir ${DISK}/volumes; mv ${ROOT}/left ${DATABASE}`);
    expect(await expectCctl(machine, `${RESTORE} --dry-run`)).toMatch(/shop\/db: kept as it is, .* matches the copy/);
    await shell(`touch ${DATABASE}/rows`);
    expect(await expectCctl(machine, `${RESTORE} --dry-run`, 1)).toContain("shop/db: UNDECIDED");
  });

  test("has all of the old data or all of the chosen copy after a power loss, and then finishes", async () => {
    for (const pattern of [/^rename .*db$/, /^rename .*db\/new$/, /^write .*origin\/.*db$/]) {
      const machine = await createBlankMachine();
      await shell(`mkdir -p ${DATABASE}; echo corrupt >${DATABASE}/rows`);
      killAtCall(machine, 1, pattern);
      await expectCctl(machine, `${RESTORE} --prefer shop/db=backup`, 137);
      await machine.losePower();
      expect(await shell(`find ${DISK} -name rows -exec cat {} +`)).toMatch(/corrupt|db of day 2/);
      machine.startFirstBoot();
      await expectCctl(machine, `${RESTORE} --prefer shop/db=backup`);
      await expectAllRestored(machine);
    }
  });

  test("finishes after its first boot is killed or loses power", async () => {
    const counted = await createBlankMachine();
    const countCalls = killAtCall(counted, Infinity);
    await expectCctl(counted, RESTORE);
    for (const [round, at] of choosePoints(countCalls(), 4).entries()) {
      const machine = await createBlankMachine();
      killAtCall(machine, at);
      await expectCctl(machine, RESTORE, 137);
      if (round !== 1) await machine.losePower();
      machine.startFirstBoot();
      await expectCctl(machine, RESTORE);
      await expectAllRestored(machine);
    }
  });

  test("finishes after cctl and the daemon are killed", async () => {
    // These requests reach from the upload to the start of the first boot.
    for (const killAt of [...choosePoints(12, 2), 13, 14]) {
      const machine = await createBlankMachine();
      expect((await machine.cctl(RESTORE, { killAt })).status).toBe(137);
      if (killAt % 2 === 0) await machine.settled();
      await machine.restartDaemon();
      await expectCctl(machine, RESTORE);
      await expectAllRestored(machine);
    }
  });

  test("fills a named directory that is a mount point, across a power loss", async () => {
    const machine = await createBlankMachine();
    machine.fake.put("/proc/self/mountinfo", `${MOUNT_TABLE}3 2 8:3 / ${NAMED} rw - ext4 /dev/sdb rw\n`);
    await shell(`mkdir ${NAMED}`);
    const { ino } = statSync(NAMED);
    killAtCall(machine, 2, /^rename .*\/new\//);
    await expectCctl(machine, RESTORE, 137);
    await machine.losePower();
    machine.startFirstBoot();
    await expectCctl(machine, RESTORE);
    await expectAllRestored(machine);
    expect(statSync(NAMED).ino).toBe(ino);
    expect(await expectCctl(machine, `volume restore n3 ${NAMED} --yes`, 1)).toContain("a filesystem is mounted at");
  });

  test("starts no k0s while its disk is too small or fills up, and finishes when there is space", async () => {
    const machine = await createBlankMachine();
    await shell(`mount -t tmpfs -o size=512k tmpfs ${DISK}`);
    try {
      expect(await expectCctl(machine, RESTORE, 1)).toMatch(/shop\/db.*not enough space: the copy needs 1/);
      machine.faults.freeBytes = 2 ** 40;
      expect(await expectCctl(machine, RESTORE, 1)).toMatch(/shop\/db.*no space is left/);
      expect([readdirSync(`${DISK}/volumes`), machine.seen.volumesAtK0sInstall]).toEqual([[], []]);
    } finally {
      await shell(`umount --lazy ${DISK}`);
    }
    await expectCctl(machine, RESTORE);
    await expectAllRestored(machine);
  });

  test("is refused if the bucket is unreachable, unless the data is left out", async () => {
    const machine = await createBlankMachine();
    const server = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data: (socket) => socket.terminate() } });
    const login = { accessKeyId: "id", secretAccessKeyFrom: { file: "/etc/corium/secrets/s3" } };
    workstation.put(
      "/s3.yaml",
      renderDocument("n3", { endpoint: `http://127.0.0.1:${server.port}`, bucket: "shop", ...login }),
    );
    const command = RESTORE.replace("n3.yaml", "s3.yaml");
    const output = await expectCctl(machine, command, 1).finally(() => server.stop());
    expect(output).toMatch(/failed to read the backup destination: .*127\.0\.0\.1[^]*--volume-data none/);
    expect(machine.state.operations.list()).toEqual([]);
    expect(await expectCctl(machine, `${command} --volume-data none`)).toContain("shop/db: not restored");
    expect(readdirSync(DISK)).toEqual([]);
  });

  test("is refused if the key does not open its predecessor's repository", async () => {
    const machine = await createBlankMachine();
    await withDestinationChanged(`truncate -s -1 ${DESTINATION}/password-n1-*`, async () => {
      expect(await expectCctl(machine, RESTORE, 1)).toMatch(/repository n1-\w+: your backup key does not decrypt/);
    });
    expect(machine.state.operations.list()).toEqual([]);
  });

  test("stops at a damaged copy, and takes an older one only on request", async () => {
    const machine = await createBlankMachine();
    await withDestinationChanged(DAMAGE_NEWEST_COPY, async () => {
      expect(await expectCctl(machine, RESTORE, 1)).toMatch(/the repository is damaged[^]*--volume-data readable/);
      expect([existsSync(DATABASE), machine.seen.volumesAtK0sInstall]).toEqual([false, []]);
      const output = await expectCctl(machine, `${RESTORE} --volume-data readable`);
      expect(output).toMatch(
        /^shop\/db: restored from the copy of 2026-01-01[^]*^warning: failed to restore shop\/db/m,
      );
    });
    await expectAllRestored(machine, TREES.oldDatabase);
  });
});

describe("a node in service", () => {
  const changeDatabase = () => shell(`echo current >${DATABASE}/rows; touch ${DATABASE}/added`);
  const expectUnchanged = (): void => expect(readFileSync(`${DATABASE}/rows`, "utf8")).toBe("current\n");
  async function createNode(): Promise<TestMachine> {
    const machine = await createBlankMachine();
    await expectCctl(machine, RESTORE);
    await changeDatabase();
    return machine;
  }

  test("returns one claim to a listed snapshot, only after a confirmation", async () => {
    const node = await createNode();
    const listed = await expectCctl(node, "volume snapshots n3 shop/db --output json");
    const { snapshots } = JSON.parse(listed) as VolumeSnapshotsAnswer;
    expect(snapshots.map((each) => each.node)).toEqual(["n2", "n1"]);
    const command = `volume restore n3 shop/db --no-backup --snapshot ${snapshots[1]?.id.slice(0, 8)}`;
    expect((await node.cctl(command, { answers: ["n"] })).all).toMatch(/REPLACING its current data[^]*not confirmed/);
    const passwords = Object.fromEntries(snapshots.map(({ repository }) => [repository, PASSWORD]));
    const unconfirmed = await node.api().call("POST", "/v1/volume-restore", { json: { target: "shop/db", passwords } });
    expect(unconfirmed.json["reason"]).toBe("volume-exists");
    expect(await expectCctl(node, `${command.replace("/db", "/photos")} --dry-run`)).toContain("copy is of shop/db");
    expect(await expectCctl(node, "volume restore n3 shop/db --snapshot 0000", 1)).toContain("a snapshot 0000");
    expect(await expectCctl(node, "volume restore n3 /etc --yes", 1)).toContain("/etc is neither a claim");
    // This machine has no backup unit. test/container/applications/restore.ts makes the safety copy.
    expect(await expectCctl(node, "volume restore n3 shop/db --yes", 1)).toContain("refusing to erase shop/db");
    expectUnchanged();
    await expectCctl(node, `${command} --yes`);
    await expectCctl(node, `volume restore n3 ${NAMED} --no-backup --yes`);
    await expectAllRestored(node, TREES.oldDatabase);

    const [discarded, restored] = snapshots.map(({ id }) => id.slice(0, 8));
    const sides = new RegExp(`conflicts:[^]*--prefer shop/db=${restored}[^]*DISCARDED.*--prefer shop/db=${discarded}`);
    expect(await expectCctl(node, RESTORE_CLAIM, 1)).toMatch(sides);
    expect(await expectCctl(node, `${RESTORE_CLAIM} --dry-run --prefer ${discarded}`)).toContain(
      `snapshot ${discarded}`,
    );
    const next = await createBlankMachine({ keepsRecords: true });
    expect(await expectCctl(next, RESTORE, 1)).toMatch(sides);
    await expectCctl(next, `${RESTORE} --prefer shop/db=${restored}`);
    await expectAllRestored(next, TREES.oldDatabase);
  });

  test("refuses under a pod, also one that starts during the download, and if it cannot tell", async () => {
    const node = await createNode();
    const mount = (path: string): void =>
      node.fake.put(
        "/proc/self/mountinfo",
        `${MOUNT_TABLE}3 1 8:2 ${path.replace(ROOT, "/var")} ${POD_MOUNT} rw - ext4 /dev/sda2 rw\n`,
      );
    // The kernel shows the directory's new name once it has been moved aside.
    node.faults.beforeCall = (call) => {
      if (call === `rename ${DATABASE}`) mount(`${DISK}/volumes/.corium-restore/pvc-1_shop_db/old`);
    };
    expect(await expectCctl(node, RESTORE_CLAIM, 1)).toContain("in use by the pod with UID 1f3a");
    mount(DATABASE);
    expect(await expectCctl(node, `${RESTORE_CLAIM} --dry-run`, 1)).toContain("in use by the pod with UID 1f3a");
    const json = { target: "shop/db", passwords: {}, ignoreMounts: true };
    expect((await node.api().call("POST", "/v1/volume-restore?dryRun=true", { json })).status).toBe(200);
    expect((await node.api().call("POST", "/v1/volume-restore", { json })).json).toMatchObject({
      reason: "in-use",
      error: expect.stringContaining("--stop-pods"),
    });
    node.fake.put(`${BUNDLES_DIRECTORY}/a/config.json`, JSON.stringify({ mounts: [{ source: NAMED }] }));
    expect(await expectCctl(node, `volume restore n3 ${NAMED} --yes`, 1)).toContain("in use by container");
    await node.fake.files.remove("/proc/self/mountinfo");
    expect(await expectCctl(node, RESTORE_CLAIM, 1)).toContain("failed to read the mount table");
    expectUnchanged();
  });

  test("keeps the claim's data with a wrong key or a damaged copy", async () => {
    const node = await createNode();
    workstation.put("/other.key", (await generateBackupKeyPair()).key.reveal());
    expect(await expectCctl(node, `${RESTORE_CLAIM} --key /other.key`, 1)).toContain("key does not decrypt");
    await withDestinationChanged(DAMAGE_NEWEST_COPY, async () => {
      expect(await expectCctl(node, RESTORE_CLAIM, 1)).toContain("the repository is damaged");
    });
    expectUnchanged();
  });

  test("has all of the old or all of the new data after a power loss at any write", async () => {
    const node = await createNode();
    const countCalls = killAtCall(node, Infinity);
    await expectCctl(node, RESTORE_CLAIM);
    for (let at = 1; at <= countCalls(); at += 1) {
      await changeDatabase();
      const before = await describeTree(DATABASE);
      killAtCall(node, at);
      await expectCctl(node, RESTORE_CLAIM, 137);
      await node.losePower();
      node.startUnit();
      await node.settled();
      expect([before, TREES.database]).toContain(await describeTree(DATABASE));
    }
    await expectCctl(node, RESTORE_CLAIM);
    await expectAllRestored(node);
  });

  test("gets a missing volume back with its cluster, whatever a pod wrote into another, and an empty one on request", async () => {
    const node = await createNode();
    await shell(`rm -r ${PHOTOS}; mkdir -p ${DATABASE}/.corium-restore/.corium-restore/new`);
    await expectCctl(node, "restore n3 /n1.age --powered-off n1 --yes");
    expect([await describeTree(PHOTOS), existsSync(NEVER_COPIED)]).toEqual([TREES.photos, false]);
    expect(await expectCctl(node, `${RESTORE_CLAIM} --empty`, 1)).toContain("only for a claim whose volume is missing");
    await expectCctl(node, "volume restore n3 shop/new --empty --yes");
    expect(readdirSync(NEVER_COPIED)).toEqual([]);
    expectUnchanged();
  });
});

test("a rehearsal restores the volumes before it is isolated, and leaves the destination as it was", async () => {
  const describeDestination = () => shell(`find ${DESTINATION} -printf '%p %s %T@\\n' | sort`);
  const [machine, before] = [await createBlankMachine(), await describeDestination()];
  // The firewall loads, but the isolation is not in force.
  machine.fake.programs.set("nft", ({ argv }) =>
    argv.includes("-f") || argv.at(-1) === "corium" ? "" : { exitCode: 1 },
  );
  const output = await expectCctl(machine, "restore n3 /n1.age --rehearse --yes", 1);
  expect(output).toMatch(/rehearsal FAILED[^]*shop\/db: restored[^]*did not come back:\n +- shop\/new: NO COPY/);
  expect([await describeTree(DATABASE), await describeDestination()]).toEqual([TREES.database, before]);
});
