/** A node for volume backups with real files and the real restic, but without pods or systemd. It needs root. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import type { VolumeBackupBody, VolumeCopySelection } from "../../api/volume-backup.ts";
import { decryptAgeStream } from "../../lib/archive/age.ts";
import { collectStream, streamFromChunks } from "../../lib/archive/stream.ts";
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { unwrapOrThrowStreamError as must } from "../../lib/core/byte-stream.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Exec, ExecRequest, ExecResult } from "../../lib/core/ports.ts";
import { Secret } from "../../lib/core/secret.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { listSnapshots, restoreSnapshot } from "../../restic/calls.ts";
import type { ResticRepository } from "../../restic/model.ts";
import { createInMemoryState } from "../../state/open.ts";
import { selectGoodCopies } from "../../supervisor/volume-backup/model.ts";
import { orderSnapshots } from "../../supervisor/volume-backup/order.ts";
import { listRepositories, openRepository } from "../../supervisor/volume-backup/repositories.ts";
import { planVolumeTask, runVolumeTask } from "../../supervisor/volume-backup/run-task.ts";
import { createVolumeBackupStatusReader } from "../../supervisor/volume-backup/status.ts";
import { pathWithRestic } from "../runner/needs.ts";
import { recordBaseline } from "../support/in-service.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { writeCheapKey } from "./cheap-key.ts";

const real = createRealHost({ path: pathWithRestic });
export const operator = await generateBackupKeyPair();
export const execReal: Exec = real.exec;

export const resticCommandOf = ({ argv }: ExecRequest): string | undefined =>
  argv[0] === "restic" ? argv.slice(1).find((word) => !word.startsWith("-")) : undefined;

const print = (text: string): Promise<ExecResult> => execReal({ argv: ["echo", text] });

const mounted: string[] = [];

/** A tmpfs can be filled safely, and flushing it does not wait for the writes of other tests. */
export function mountTemporaryDisk(): string {
  const path = mkdtempSync("/mnt/corium-test-");
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=200m", "tmpfs", path]);
  mounted.push(path);
  return path;
}

export function removeTemporaryDisks(): void {
  template = undefined;
  for (const path of mounted.splice(0)) {
    execFileSync("umount", ["--lazy", path]);
    rmdirSync(path);
  }
}

let template: { readonly path: string; readonly masterKey: string } | undefined;

/** `restic init` measures the CPU for seconds, so it runs once. Other local repositories are copies with their own key file. */
export async function initQuickly(request: ExecRequest, path: string): Promise<ExecResult> {
  if (template === undefined) {
    const created = await execReal(request);
    if (created.exitCode !== 0) return created;
    const { stdout } = await execReal({ ...request, argv: ["restic", `--repo=${path}`, "cat", "masterkey"] });
    template = { path: mountTemporaryDisk(), masterKey: stdout.slice(stdout.indexOf("{")) };
    cpSync(path, template.path, { recursive: true });
  } else cpSync(template.path, path, { recursive: true });
  writeCheapKey(path, (request.stdin as Secret).reveal(), template.masterKey);
  return print("");
}

type ExecHook = ((request: ExecRequest) => Promise<ExecResult> | undefined) | undefined;

export interface NodeSettings {
  /** Fields of `backup.volumes`. */
  readonly volumes?: object;
  readonly backup?: object;
  readonly document?: object;
}

export function createVolumeNode(settings: NodeSettings = {}, disk: string = mountTemporaryDisk()) {
  const [root, state] = [mountTemporaryDisk(), createInMemoryState()];
  const hooks: { restic?: ExecHook; other?: ExecHook } = {};
  const exec: Exec = (request) => {
    const [program, repository = ""] = request.argv;
    if (program === "findmnt") return print(JSON.stringify({ filesystems: [{ target: disk }] }));
    if (program === "systemd-analyze") return print("Next elapse: Thu 2099-01-01 00:00:00 UTC");
    const isLocalInit = resticCommandOf(request) === "init" && repository.startsWith("--repo=/");
    const hooked = (program === "restic" ? hooks.restic : hooks.other)?.(request);
    return hooked ?? (isLocalInit ? initQuickly(request, repository.replace("--repo=", "")) : execReal(request));
  };
  const host = { ...real, exec, files: { ...real.files }, large: { ...real.large } };
  const paths = { ...nodePaths(root), runDir: mountTemporaryDisk() };
  const ports = { host, state, paths, openBucket: openS3Bucket, workDirectory: `${root}/work` };
  const document = () => must(planVolumeTask(state)).document;
  const pathOf = (claim: string): string => `${root}/volumes/pvc-1_shop_${claim}`;

  function configure(next: NodeSettings): void {
    const volumes = { path: disk, consistency: "live", ...next.volumes };
    const backup = { enabled: true, recipients: [operator.recipient], keep: 2, volumes, ...next.backup };
    const text = JSON.stringify({ role: "single", volumes: { path: `${root}/volumes` }, backup, ...next.document });
    recordBaseline(state, text);
  }
  configure(settings);

  /** Opens the repositories as a restore does, with only the operator's key and an empty cache. */
  async function openAll(key: Secret = operator.key): Promise<readonly ResticRepository[]> {
    const fresh = { ...ports, workDirectory: mkdtempSync(`${root}/work-`) };
    return Promise.all(
      must(await listRepositories(fresh, document())).map(async ({ name, encryptedPassword }) => {
        const password = await collectStream(decryptAgeStream(streamFromChunks(encryptedPassword), key));
        return must(await openRepository(fresh, document(), name, new Secret("password", String(password))));
      }),
    );
  }

  /** Restores every good copy of a claim or directory, newest first, and returns their paths. */
  async function restoreAll(name: string, key?: Secret): Promise<readonly string[]> {
    const [out, restored] = [mountTemporaryDisk(), [] as string[]];
    for (const repository of await openAll(key)) {
      for (const copy of selectGoodCopies(orderSnapshots(must(await listSnapshots(real, repository)), Infinity))) {
        if (copy.source.name.endsWith(name))
          restored.push(must(await restoreSnapshot(real, repository, copy, `${out}/${copy.id}`)));
      }
    }
    return restored;
  }

  return {
    root,
    disk,
    host,
    state,
    hooks,
    ports,
    document,
    pathOf,
    configure,
    openAll,
    status: async () => (await createVolumeBackupStatusReader(ports)(document())) ?? { volumes: [] },
    write(claim: string, content: string | Uint8Array, file = "rows"): void {
      mkdirSync(pathOf(claim), { recursive: true });
      writeFileSync(`${pathOf(claim)}/${file}`, content);
    },
    /** Returns "ok" or the error. */
    async run(task: VolumeBackupBody["task"] = "backup", copy?: VolumeCopySelection): Promise<string> {
      const { signal } = new AbortController();
      const result = await runVolumeTask({ ...ports, signal }, { task, copy, id: real.random.uuid() });
      return result.ok ? "ok" : formatErrorOnOneLine(result.error);
    },
    restoreAll,
    /** Returns the file `rows` of every good copy, newest first. */
    restoreRows: async (name: string, key?: Secret): Promise<readonly string[]> =>
      (await restoreAll(name, key)).map((path) => readFileSync(`${path}/rows`, "utf8")),
  };
}

export type VolumeNode = ReturnType<typeof createVolumeNode>;
