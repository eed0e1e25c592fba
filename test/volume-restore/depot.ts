/** A directory with real restic repositories, as several generations of a machine leave them. */
import { afterAll } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { encryptAgeStream } from "../../lib/archive/age.ts";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import { collectStream, streamFromChunks } from "../../lib/archive/stream.ts";
import { runProgramOrThrow } from "../../sandbox/container/process.ts";
import {
  EMPTY_TAG,
  goodCopyTags,
  passwordFileName,
  repositoryDirectoryName,
  sourceTag,
} from "../../supervisor/volume-backup/model.ts";
import { pathWithRestic } from "../runner/needs.ts";
import { SAMPLE_CLUSTER_CA } from "../support/restoring.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { writeCheapKey } from "../volume-backup/cheap-key.ts";

/** A document accepts no volumes in /tmp or /var/tmp. */
export const ROOT = mkdtempSync("/var/cache/corium-test-");
afterAll(() => rmSync(ROOT, { recursive: true, force: true }));

export const DISK = `${ROOT}/disk`;
export const DESTINATION = `${ROOT}/copies/volumes/shop`;
export const DATABASE = `${DISK}/volumes/pvc-1_shop_db`;
export const PHOTOS = `${DISK}/volumes/pvc-2_shop_photos`;
export const NEVER_COPIED = `${DISK}/volumes/pvc-3_shop_new`;
export const UPLOADS = `${DISK}/volumes/pvc-5_shop_uploads`;
export const NAMED = `${DISK}/named`;
export const PASSWORD = "5e".repeat(32);
export const CLUSTER_ID = computeClusterId(SAMPLE_CLUSTER_CA);
export const OPERATOR = await generateBackupKeyPair();

export const shell = (script: string): Promise<string> =>
  runProgramOrThrow(["env", `PATH=${pathWithRestic}`, "sh", "-ec", script]);
const repositoryName = (node: string): string => `${node}-0123456789ab`;
export const repositoryPath = (node: string): string =>
  `${DESTINATION}/${repositoryDirectoryName(repositoryName(node))}`;

/** Describes every file's type, owner, mode, content and extended attributes. */
export const describeTree = (path: string): Promise<string> =>
  shell(`cd ${path}; find . -printf '%p %y %U:%G %m %l\\n' | sort; cat rows; getfattr -hd -m '^(user|trusted)' . rows`);

async function createRepository(node: string): Promise<void> {
  await shell(`cp -a ${ROOT}/empty ${repositoryPath(node)}`);
  const plain = { sizeBytes: PASSWORD.length, chunks: streamFromChunks(Buffer.from(PASSWORD)) };
  const sealed = await encryptAgeStream(plain, [OPERATOR.recipient]);
  if (!sealed.ok) throw new Error(sealed.error.message);
  writeFileSync(`${DESTINATION}/${passwordFileName(repositoryName(node))}`, await collectStream(sealed.value.chunks));
}

/** Saves a directory on a day of January, and returns its description. */
async function save(
  node: string,
  path: string,
  day: number,
  { marks = [...goodCopyTags("paused", 2 ** 20), `used=${2 ** 20}`], cluster = CLUSTER_ID } = {},
): Promise<string> {
  const source =
    path === NAMED ? ({ kind: "directory", name: path } as const) : ({ kind: "volume", name: basename(path) } as const);
  const tags = [sourceTag(source), `cluster=${cluster}`, ...marks];
  await shell(`mkdir -p ${path}/sub; cd ${path}; echo ${basename(path)} of day ${day} >rows; ln -sf rows link
    yes | head -c 1M >sub/large; chown -hR 1000:2000 .; chmod 2770 . sub; chmod 6750 rows
    setfattr -n user.day -v day${day} . rows; setfattr -n trusted.node -v ${node} rows
    echo ${PASSWORD} | TZ=UTC restic -r ${repositoryPath(node)} --no-cache backup --time '2026-01-0${day} 00:00:00' --tag ${tags.join()} ${path}`);
  return describeTree(path);
}

mkdirSync(DESTINATION, { recursive: true });
const restic = `echo ${PASSWORD} | restic -r ${ROOT}/empty --no-cache --quiet`;
await shell(`${restic} init`);
writeCheapKey(`${ROOT}/empty`, PASSWORD, await shell(`${restic} cat masterkey`));
for (const node of ["n1", "n2", "w1"]) await createRepository(node);

/** n2 succeeded n1, and died before it had copied everything. w1 is another member of the cluster. */
export const TREES = {
  oldDatabase: await save("n1", DATABASE, 1),
  photos: await save("n1", PHOTOS, 1),
  named: await save("n1", NAMED, 1),
  database: await save("n2", DATABASE, 2),
};
await save("n1", `${DISK}/volumes/pvc-4_shop_deleted`, 1);
await save("n2", DATABASE, 3, { marks: [] });
await save("n1", UPLOADS, 1, { marks: [EMPTY_TAG] });
await save("n2", PHOTOS, 2, { marks: [EMPTY_TAG] });
await save("n2", NAMED, 4, { cluster: "namesake" });
await save("w1", NAMED, 5);
