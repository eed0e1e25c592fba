/** Implements `cctl iso customize`. The ISO is built in a private directory next to the output, and renamed into place. */
import { basename, dirname } from "node:path";
import { decodeSecretFile, SECRETS_SUBDIRECTORY_NAME } from "../../config/secrets/secret-files.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { cctlExitCodes } from "../cli/context.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { escapeControlChars } from "../output/printable.ts";
import { readIsoAdditions } from "./iso-options.ts";
import { describeDiskEffect, formatIsoSummary, redactKernelArg } from "./iso-summary.ts";
import { renderGrubArgsFile } from "./kernel-args.ts";
import { obtainMediaKey, type StoredMediaKey } from "./keys.ts";
import { type CustomizedIso, isIsoPrivate, type IsoAdditions } from "./model.ts";
import { renderMediaOverlay } from "./overlay.ts";
import { inspectCoriumIso, type IsoContext, MEDIA_OVERLAY_PATH, writeChangedIso } from "./xorriso.ts";

const DOCUMENT_PATH = "/config.yaml";
const SECRETS_PATH = `/${SECRETS_SUBDIRECTORY_NAME}`;
const ARGS_PATH = "/corium/args";

/** Everything that an earlier customization may have added. None of it is kept, so the summary is the whole truth. */
const CUSTOMIZATIONS: Readonly<Record<string, string>> = {
  [DOCUMENT_PATH]: "document",
  "/user-data": "document",
  "/corium/config.yaml": "document",
  "/corium/baked.img": "document",
  [SECRETS_PATH]: "secrets",
  [ARGS_PATH]: "kernel arguments",
  [MEDIA_OVERLAY_PATH]: "operator CA and media key",
};

interface IsoJob {
  readonly input: string;
  readonly output: string;
  readonly additions: IsoAdditions;
  readonly workDirectory: string;
}

export async function customizeIso(context: IsoContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { files, io } = context;
  const [input = ""] = args.positionals;
  const output = args.flags.get("out") ?? "";
  const directory = await checkOutputPath(context, input, output, args.flags.has("force"));
  if (!directory.ok) return directory;
  const additions = await readIsoAdditions(context, args);
  if (!additions.ok) return additions;
  const created = await createWorkDirectory(context, directory.value, basename(output));
  if (!created.ok) return created;
  const workDirectory = created.value;
  const written = await buildIso(context, { input, output, additions: additions.value, workDirectory });
  const cleaned = await files.remove(workDirectory, { recursive: true });
  if (!cleaned.ok) io.err(`cctl: warning: failed to remove ${workDirectory}, which may contain secrets\n`);
  if (!written.ok) return written;
  const { authority, document, kernelArgs } = additions.value;
  if (context.output === "text") io.out(escapeControlChars(formatIsoSummary(written.value), "line-feeds"));
  else {
    printJsonOrYaml(context, {
      file: output,
      operatorCA: authority?.fingerprint,
      mediaKeyFile: written.value.keyFile,
      document: document?.file,
      secrets: Object.keys(document?.secrets ?? {}),
      kernelArgs: kernelArgs.map(redactKernelArg),
      dropped: written.value.dropped,
      disks: describeDiskEffect(additions.value),
    });
  }
  return ok(cctlExitCodes.done);
}

/** Returns the absolute path of the output's directory. */
async function checkOutputPath(
  { files }: IsoContext,
  input: string,
  output: string,
  isForced: boolean,
): Promise<Result<string, AppError>> {
  if (output === "" || output.endsWith("/")) return fail("usage", "--out FILE is required: the path of the new ISO");
  const existing = await files.stat(output);
  if (!existing.ok) return existing;
  if (existing.value !== null) {
    if (existing.value.kind !== "file") {
      return fail("usage", `--out ${output} is not a regular file`, {
        hint: "write the ISO to a file, and then copy that to the USB drive",
      });
    }
    const [from, to] = [await files.realpath(input), await files.realpath(output)];
    if (from.ok && to.ok && from.value === to.value)
      return fail("usage", `--out ${output} is the input file`, { hint: "choose another name for the new ISO" });
    if (!isForced) return fail("exists", `${output} already exists`, { hint: "pass --force to replace it" });
  }
  const directory = await files.realpath(dirname(output));
  if (directory.ok || directory.error.code !== "ENOENT") return directory;
  return fail("no-folder", `directory ${dirname(output)} does not exist`, {
    hint: "create the directory first, or pass a different --out",
  });
}

/** A killed run leaves its directory behind, with secrets in it. The next run for the same output removes it. */
async function createWorkDirectory(
  { files, random }: IsoContext,
  parent: string,
  outputName: string,
): Promise<Result<string, AppError>> {
  const prefix = `.${outputName}.cctl-`;
  const names = await files.list(parent);
  for (const name of names.ok ? names.value : []) {
    const isLeftOver = name.startsWith(prefix) && /^[0-9a-f]{16}$/.test(name.slice(prefix.length));
    if (isLeftOver) await files.remove(`${parent}/${name}`, { recursive: true });
  }
  const path = `${parent}/${prefix}${Buffer.from(random.bytes(8)).toString("hex")}`;
  const created = await files.mkdir(path, { mode: 0o700 });
  return created.ok ? ok(path) : fail(created.error.code, `cannot write to ${parent}`, { cause: created.error });
}

async function buildIso(context: IsoContext, job: IsoJob): Promise<Result<CustomizedIso, AppError>> {
  const { input, output, additions, workDirectory } = job;
  const source = await inspectCoriumIso(context, input);
  if (!source.ok) return source;
  const isSigned = source.value.paths.includes("/corium/initrd.sig");
  if (isSigned && (additions.authority !== undefined || additions.kernelArgs.length > 0)) {
    return fail(
      "signed-iso",
      `${input} is signed with Secure Boot keys, so it would ignore --kernel-arg and --operator-ca`,
      {
        hint: "pass kernel arguments to `./dev image --args`; set api.operatorCA in a document and pass that with --config",
      },
    );
  }
  const stored =
    additions.authority === undefined
      ? ok(undefined)
      : await obtainMediaKey(context, { kind: "iso" }, basename(output, ".iso"));
  if (!stored.ok) return stored;
  const removed = Object.keys(CUSTOMIZATIONS).filter((path) => source.value.paths.includes(path));
  const draft = `${workDirectory}/new.iso`;
  const write = async (): Promise<Result<void, AppError>> => {
    const added = await stageFiles(context, workDirectory, renderIsoFiles(context, additions, stored.value));
    if (!added.ok) return added;
    const empty = await context.files.write(draft, "", { mode: isIsoPrivate(additions) ? 0o600 : 0o644 });
    const built = empty.ok
      ? await writeChangedIso(context, source.value, { removed, added: added.value }, draft)
      : empty;
    return built.ok ? context.files.rename(draft, output) : built;
  };
  const written = await write();
  if (!written.ok && stored.value !== undefined) await context.files.remove(stored.value.path);
  if (!written.ok) return written;
  const dropped = [...new Set(removed.flatMap((path) => CUSTOMIZATIONS[path] ?? []))];
  return ok({ input, output, additions, dropped, keyFile: stored.value?.path });
}

/** Returns the contents of the files to add, by their path in the ISO. */
function renderIsoFiles(
  { clock }: IsoContext,
  { authority, document, documentSource, kernelArgs }: IsoAdditions,
  stored: StoredMediaKey | undefined,
): ReadonlyMap<string, string | Uint8Array> {
  const files = new Map<string, string | Uint8Array>();
  if (document !== undefined) files.set(DOCUMENT_PATH, document.text);
  for (const [name, text] of Object.entries(document?.secrets ?? {}))
    files.set(`${SECRETS_PATH}/${name}`, decodeSecretFile(name, text));
  if (kernelArgs.length > 0) files.set(ARGS_PATH, renderGrubArgsFile(kernelArgs));
  if (authority !== undefined && stored !== undefined) {
    const claim = { operatorCA: authority.pem, key: stored.key, createdAtMs: clock.nowMs() };
    const awaitsDocument = document === undefined && documentSource === undefined;
    files.set(MEDIA_OVERLAY_PATH, renderMediaOverlay(claim, { awaitsDocument }));
  }
  return files;
}

/** Writes the contents to local files, and returns their names by their path in the ISO. */
async function stageFiles(
  { files }: IsoContext,
  workDirectory: string,
  contents: ReadonlyMap<string, string | Uint8Array>,
): Promise<Result<ReadonlyMap<string, string>, AppError>> {
  const staged = new Map<string, string>();
  for (const [path, content] of contents) {
    const file = `${workDirectory}/file-${staged.size}`;
    const written = await files.write(file, content, { mode: 0o600 });
    if (!written.ok) return written;
    staged.set(path, file);
  }
  return ok(staged);
}
