/** Simulates `k0s backup` and `k0s restore`, including the bugs observed in the real commands. */
import { Database } from "bun:sqlite";
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join, relative, resolve } from "node:path";
import { loadSimConfig, parseSimConfig, type SimClusterConfig } from "./config.ts";
import { stringAtPath } from "./config-values.ts";
import { resolveEtcdMemberName, formatSimPeerUrl, writeSimEtcdMembers } from "./etcd/members.ts";
import { DATA_DIR_FLAG, K0S_DEBUG_FLAGS } from "./flag-sets.ts";
import { parsePflags } from "./flags.ts";
import { readSimRuntimeConfig } from "./runtime.ts";
import { readSimFault, writeSimLog, resolveUnderSimRoot, SimError } from "./simulator.ts";
import { querySimStatusSocket, isSimK0sRunning, type SimK0sStatus } from "./status.ts";
import { SIM_DATASTORE_PATHS, markDatastoreCorrupt } from "./store.ts";

/** The parts of the data directory that are archived. They include the image bundles, which no flag can exclude. */
const ARCHIVED_DIRECTORIES = ["pki", "manifests", "images", "helmhome"];
const SNAPSHOTS = { etcd: "etcd-snapshot.db", kine: "kine-state-backup.db" };

const storageOf = (config: SimClusterConfig): "etcd" | "kine" =>
  stringAtPath(config, "spec", "storage", "type") === "etcd" ? "etcd" : "kine";

const timeStamp = (): string => new Date().toISOString().replace(/\.\d+/, "_000").replaceAll(":", "_");

/** Creates a temporary directory where Go would. */
function createTempDirectory(): string {
  const parent = resolveUnderSimRoot(process.env["TMPDIR"] ?? "/tmp");
  mkdirSync(parent, { recursive: true });
  return mkdtempSync(join(parent, "k0s-backup"));
}

export async function runSimBackupCommand(argv: readonly string[]): Promise<void> {
  const savePath = { name: "save-path", type: "string", help: "destination directory, use '-' for stdout" } as const;
  const target = parsePflags([savePath, DATA_DIR_FLAG, ...K0S_DEBUG_FLAGS], argv).text("save-path");
  if (target !== "-" && (target === "" || !existsSync(resolveUnderSimRoot(target))))
    throw new SimError(`the save-path directory (${target}) does not exist`);
  const status = (await querySimStatusSocket("/run/k0s/status.sock", "status").catch((error: unknown) => {
    throw new SimError(`unable to detect cluster status ${(error as Error).message}`);
  })) as SimK0sStatus;
  if (status.Role !== "controller")
    throw new SimError(`backup command must be run on the controller node, have \`${status.Role}\``);

  const { dataDir, configPath } = readSimRuntimeConfig();
  const storage = storageOf(await loadSimConfig({ path: configPath, isSingle: status.SingleNode }));
  const tempDirectory = createTempDirectory();
  const datastore = new Database(join(resolveUnderSimRoot(dataDir), SIM_DATASTORE_PATHS[storage]), { readonly: true });
  datastore.run("VACUUM INTO ?", [join(tempDirectory, SNAPSHOTS[storage])]);
  datastore.close();
  const stagedFiles = [SNAPSHOTS[storage]];
  if (existsSync(resolveUnderSimRoot(configPath))) {
    copyFileSync(resolveUnderSimRoot(configPath), join(tempDirectory, "k0s.yaml"));
    stagedFiles.push("k0s.yaml");
  }
  const name = `k0s_backup_${timeStamp()}.tar.gz`;
  const present = ARCHIVED_DIRECTORIES.filter((each) => existsSync(join(resolveUnderSimRoot(dataDir), each)));
  // k0s names a file relative to its data directory if that is anywhere in the file's path, and else by its last component.
  const isInData = tempDirectory.includes(resolveUnderSimRoot(dataDir));
  const ownArgs = isInData
    ? [
        "-C",
        resolveUnderSimRoot(dataDir),
        ...stagedFiles.map((each) => relative(resolveUnderSimRoot(dataDir), join(tempDirectory, each))),
      ]
    : ["-C", tempDirectory, ...stagedFiles];
  const packed = Bun.spawnSync(
    [
      "tar",
      "-czhf",
      target === "-" ? "-" : join(tempDirectory, name),
      ...ownArgs,
      "-C",
      resolveUnderSimRoot(dataDir),
      ...present,
    ],
    { stdout: "inherit" },
  );
  if (packed.success && target !== "-") {
    const saved = join(resolveUnderSimRoot(target), name);
    copyFileSync(join(tempDirectory, name), saved);
    // Like k0s, this makes the archive world-readable although it holds the cluster's CA keys.
    chmodSync(saved, 0o644);
    writeSimLog("info", `archive ${join(target, name)} created successfully`);
  }
  rmSync(tempDirectory, { recursive: true });
  if (!packed.success) throw new SimError(`failed to create archive \`${name}\`: ${packed.stderr.toString().trim()}`);
}

/**
 * Simulates `k0s restore`. As in k0s, a failure leaves the temporary directory with the keys behind, and no versions
 * are checked.
 */
export async function runSimRestoreCommand(argv: readonly string[]): Promise<number> {
  const configOut = { name: "config-out", type: "string", help: "where k0s.yaml goes, use '-' for stdout" } as const;
  const parsed = parsePflags([configOut, DATA_DIR_FLAG, ...K0S_DEBUG_FLAGS], argv);
  const [file] = parsed.positional;
  if (file === undefined) throw new SimError("path to backup archive expected");
  if (await isSimK0sRunning()) {
    writeSimLog("fatal", "k0s seems to be running! k0s must be down during the restore operation.");
    return 1;
  }
  if (file !== "-" && !existsSync(resolveUnderSimRoot(file))) throw new SimError(`given file ${file} does not exist`);
  const tempDirectory = createTempDirectory();
  const unpacked = Bun.spawnSync(
    ["tar", "-xzf", file === "-" ? file : resolveUnderSimRoot(file), "-C", tempDirectory],
    {
      stdin: "inherit",
    },
  );
  if (!unpacked.success) throw new SimError(`failed to unpack backup archive \`${file}\`: unexpected EOF`);
  const configPath = join(tempDirectory, "k0s.yaml");
  if (!existsSync(configPath))
    throw new SimError(
      `failed to parse backed-up configuration file, check the backup archive: open ${configPath}: no such file or directory`,
    );
  const configText = await Bun.file(configPath).text();
  const dataDir = resolveUnderSimRoot(resolve(parsed.text("data-dir")));
  restoreDatastore(tempDirectory, dataDir, parseSimConfig(configText, {}).config);
  if (readSimFault("restore-fails") !== undefined)
    throw new SimError("failed to restore on step `filesystem path`: the test wants it so");
  for (const name of ARCHIVED_DIRECTORIES.filter((each) => existsSync(join(tempDirectory, each))))
    cpSync(join(tempDirectory, name), join(dataDir, name), { recursive: true });
  const out = parsed.text("config-out");
  if (out === "-") process.stdout.write(configText);
  else writeFileSync(out === "" ? `k0s_${timeStamp()}.yaml` : resolveUnderSimRoot(out), configText);
  rmSync(tempDirectory, { recursive: true });
  return 0;
}

/**
 * Restores the datastore. `config` comes from the archive, so the single etcd member gets the address of the machine
 * that made the backup.
 */
function restoreDatastore(tempDirectory: string, dataDir: string, config: SimClusterConfig): void {
  const storage = storageOf(config);
  const [snapshot, datastore] = [join(tempDirectory, SNAPSHOTS[storage]), join(dataDir, SIM_DATASTORE_PATHS[storage])];
  const stepError = (why: string): SimError => new SimError(`failed to restore on step \`${storage}\`: ${why}`);
  if (!existsSync(snapshot)) throw stepError(`snapshot not found at ${snapshot}`);
  const etcd = join(dataDir, "etcd");
  if (storage === "etcd" && existsSync(etcd) && readdirSync(etcd).length > 0)
    throw stepError(`data-dir "${etcd.slice(resolveUnderSimRoot("/").length - 1)}" not empty or could not be read`);
  cpSync(snapshot, datastore);
  if (storage === "etcd") {
    const url = formatSimPeerUrl(stringAtPath(config, "spec", "storage", "etcd", "peerAddress"));
    writeSimEtcdMembers(dataDir, [{ name: resolveEtcdMemberName(config), url, isLearner: false }]);
  } else if (existsSync(`${datastore}-wal`)) markDatastoreCorrupt(datastore);
}
