/** Keeps kubeconfigs and unencrypted secrets out of the Git repository that holds a cluster file. */
import { basename, dirname, join, resolve } from "node:path";
import { SECRETS_SUBDIRECTORY_NAME as SECRETS } from "../../config/secrets/secret-files.ts";
import { findEncryption } from "../../config/secrets/unfilled-secret.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";

type GitContext = Pick<CctlContext, "files" | "exec"> & {
  readonly io: Pick<CctlContext["io"], "err" | "env" | "signal">;
};

/** `cluster apply` moves a kubeconfig that it replaces to FILE.old, FILE.old2 and so on. */
const KUBECONFIG_PATTERNS = ["*.kubeconfig", "*.kubeconfig.old*"];
const SECRETS_PATTERN = `/${SECRETS}/`;

/** Prepares the directory of a new cluster file, whose first commit usually comes before its first apply. */
export async function ignoreFutureKeys(context: GitContext, directory: string): Promise<void> {
  const usesSops = isManagedBySops(await readSecrets(context, directory), await hasSopsRules(context, directory));
  await extendGitignore(context, directory, [...KUBECONFIG_PATTERNS, ...(usesSops ? [] : [SECRETS_PATTERN])]);
}

/** Makes Git ignore `secrets/` unless SOPS manages it, and names the unencrypted files that Git would still commit. */
export async function ignoreSecrets(context: GitContext, directory: string): Promise<void> {
  const secrets = await readSecrets(context, directory);
  const plain = secrets.filter(({ isEncrypted }) => !isEncrypted).map(({ path }) => path);
  if (plain.length === 0) return;
  // A .sops.yaml does not count here, because it may be for other files and has encrypted none of these.
  if (!isManagedBySops(secrets, false) && !(await isIgnored(context, directory, SECRETS)))
    await extendGitignore(context, directory, [SECRETS_PATTERN]);
  const exposed = await listGitFiles(context, directory, ["--cached", "--others", "--exclude-standard"], plain);
  if (!exposed.ok) return warn(context, formatErrorOnOneLine(exposed.error));
  const paths = exposed.value.map((path) => shellQuote(join(directory, path))).join(" ");
  if (paths !== "")
    warn(
      context,
      `Git tracks or would add these unencrypted secrets: ${paths}`,
      "encrypt each with `sops -e -i FILE`, or run `git rm --cached FILE`; replace those that were committed, because the history keeps them",
    );
}

/**
 * Makes Git ignore a kubeconfig, and fails if Git tracks it. Call this before the file is written. A directory outside
 * a repository gets a .gitignore only if it is `clusterDirectory`, which may become one.
 */
export async function ignoreKubeconfig(
  context: GitContext,
  path: string,
  clusterDirectory?: string,
): Promise<Result<void, AppError>> {
  const [directory, name] = [dirname(path), basename(path)];
  const isBesideClusterFile = await isSameDirectory(context, directory, clusterDirectory);
  if (!isBesideClusterFile && !(await isInRepository(context, directory))) return ok(undefined);
  const literal = `/${name.replaceAll(/[\\*?[ ]/g, "\\$&")}`;
  const patterns = name.endsWith(".kubeconfig") ? KUBECONFIG_PATTERNS : [literal, `${literal}.old*`];
  if (!(await isIgnored(context, directory, name)) || !(await isIgnored(context, directory, `${name}.old`)))
    await extendGitignore(context, directory, patterns);
  const listed = await context.files.list(directory);
  const former = (listed.ok ? listed.value : []).filter((each) => each.replace(/\.old\d*$/, "") === name);
  const tracked = await listGitFiles(context, directory, ["--cached"], [name, ...former]);
  if (!tracked.ok) return ok(warn(context, formatErrorOnOneLine(tracked.error)));
  if (tracked.value.length === 0) return ok(undefined);
  const paths = tracked.value.map((each) => shellQuote(join(directory, each))).join(" ");
  return fail("kubeconfig", `Git tracks ${paths}, so anyone who can read the repository can use the cluster`, {
    hint: `run \`git rm --cached ${paths}\`, and revoke the key, which the history keeps: \`cctl access kubeconfig list NODE\` shows its ID; then run the command again`,
  });
}

interface SecretFile {
  /** The path from the cluster file's directory. */
  readonly path: string;
  readonly isEncrypted: boolean;
}

async function readSecrets({ files }: GitContext, directory: string): Promise<readonly SecretFile[]> {
  const listed = await files.list(join(directory, SECRETS));
  const secrets: SecretFile[] = [];
  for (const name of listed.ok ? listed.value : []) {
    const path = join(SECRETS, name);
    const stats = await files.stat(join(directory, path), { noFollow: true });
    // Git stores only the target's name for a link, and reading a pipe would take its content away.
    if (name.startsWith(".") || !stats.ok || stats.value?.kind !== "file") continue;
    const text = await files.readText(join(directory, path));
    secrets.push({ path, isEncrypted: text.ok && findEncryption(text.value) !== undefined });
  }
  return secrets;
}

const isManagedBySops = (secrets: readonly SecretFile[], hasRules: boolean): boolean =>
  secrets.length === 0 ? hasRules : secrets.some(({ isEncrypted }) => isEncrypted);

async function hasSopsRules({ files }: GitContext, directory: string): Promise<boolean> {
  const rules = await files.readText(join(directory, ".sops.yaml"));
  return rules.ok && rules.value.includes(SECRETS);
}

async function isSameDirectory({ files }: GitContext, a: string, b: string | undefined): Promise<boolean> {
  if (b === undefined) return false;
  const [first, second] = await Promise.all([files.realpath(a), files.realpath(b)]);
  return a === b || (first.ok && second.ok && first.value === second.value);
}

/** Appends the missing patterns. A failure is only a warning, because a checkout may be read-only. */
async function extendGitignore(context: GitContext, directory: string, patterns: readonly string[]): Promise<void> {
  const { files, io } = context;
  const path = join(directory, ".gitignore");
  const [stats, read] = [await files.stat(path, { noFollow: true }), await files.read(path)];
  const existing = Buffer.from(read.ok ? read.value : []);
  const lines = existing.toString().split(/\r?\n/);
  const missing = patterns.filter((pattern) => !lines.includes(pattern));
  if (missing.length === 0) return;
  const failure = `failed to add ${missing.join(" and ")} to ${path}`;
  const hint = "make Git ignore these files before you commit, because they hold keys";
  if (!stats.ok || (stats.value !== null && (stats.value.kind !== "file" || !read.ok)))
    return warn(context, `${failure}: it is not a regular file that can be read`, hint);
  const newline = existing.includes("\r\n") ? "\r\n" : "\n";
  const added = [...(lines.at(-1) === "" ? [] : [""]), ...missing, ""].join(newline);
  const content = Buffer.concat([existing, Buffer.from(added)]);
  const written = await files.write(path, content, { mode: stats.value?.mode ?? 0o644 });
  if (!written.ok) return warn(context, `${failure}: ${formatErrorOnOneLine(written.error)}`, hint);
  io.err(`cctl: note: ${escapeControlChars(`added ${missing.join(", ")} to ${path}`)}\n`);
}

/** Git runs only inside a repository, because macOS offers to install it whenever it is called. */
async function isInRepository({ files }: GitContext, directory: string): Promise<boolean> {
  const real = await files.realpath(directory);
  for (let current = real.ok ? real.value : directory; ; current = dirname(current)) {
    const stats = await files.stat(join(current, ".git"));
    if (stats.ok && stats.value !== null) return true;
    if (dirname(current) === current) return false;
  }
}

function runGit({ exec, io }: GitContext, directory: string, args: readonly string[]) {
  const env = Object.fromEntries(["PATH", "HOME"].flatMap((name) => (io.env[name] ? [[name, io.env[name]]] : [])));
  // A repository's own settings could otherwise name a program for Git to run.
  const argv = ["git", "-C", resolve(directory), "-c", "core.fsmonitor=false", ...args];
  return exec({ argv, env, timeoutMs: 10_000, signal: io.signal });
}

const isIgnored = async (context: GitContext, directory: string, name: string): Promise<boolean> =>
  (await isInRepository(context, directory)) &&
  (await runGit(context, directory, ["check-ignore", "--quiet", "--no-index", "--", `./${name}`])).exitCode === 0;

/** Leaves out the files that a filter such as git-crypt or transcrypt encrypts in the repository. */
async function listGitFiles(
  context: GitContext,
  directory: string,
  flags: readonly string[],
  paths: readonly string[],
): Promise<Result<readonly string[], AppError>> {
  if (!(await isInRepository(context, directory))) return ok([]);
  const listing = ["--literal-pathspecs", "ls-files", "-z", ...flags, "--", ...paths];
  const { exitCode, stdout, stderr, failure } = await runGit(context, directory, listing);
  if (exitCode === 0) {
    const listed = stdout.split("\0").filter((path) => path !== "");
    if (listed.length === 0) return ok([]);
    const attributes = await runGit(context, directory, ["check-attr", "-z", "filter", "--", ...listed]);
    // Each path has three fields: itself, the attribute's name and its value.
    const fields = attributes.stdout.split("\0");
    return ok(listed.filter((_, index) => !/crypt/.test(fields[3 * index + 2] ?? "")));
  }
  const reason = failure === "not-found" ? "git is not installed" : stderr.trim().split("\n")[0] || "git failed";
  return fail("file", `failed to check whether Git tracks ${join(directory, paths[0] ?? "")}: ${reason}`);
}

function warn({ io }: GitContext, problem: string, hint?: string): void {
  io.err(`cctl: warning: ${escapeControlChars(problem)}\n${hint === undefined ? "" : `  hint: ${hint}\n`}`);
}
