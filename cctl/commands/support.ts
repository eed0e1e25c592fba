/** Implements `cctl support`, which downloads one archive with the diagnostics needed to troubleshoot a node. */
import { collectStream } from "../../lib/archive/stream.ts";
import { streamErrorToResult } from "../../lib/core/byte-stream.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { createProgressLine } from "../shell/follow.ts";
import { requireParentDirectory } from "../cli/output-file.ts";
import { escapeControlChars } from "../output/printable.ts";

/** The download limit: twice the maximum that a node puts into the archive before compression. */
const MAX_BYTES = 64 * 1024 * 1024;

export const supportCommand: CctlCommand = {
  words: ["support"],
  operands: "ADDR",
  summary: "Download an archive of status, records, logs and files (no secrets)",
  example: "cctl support node1",
  flags: [
    { name: "file", short: "f", value: "FILE", help: "Save to FILE (default: ./support-NODE-TIME.tar.zst)" },
    { name: "force", help: "Overwrite the file if it exists" },
  ],
  run: support,
};

async function support(
  context: CctlContext,
  { positionals: [node = ""], flags }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const { files, clock, io } = context;
  const time = new Date(clock.nowMs()).toISOString().replace(/[-:]|\.\d+/g, "");
  const file = flags.get("file") ?? `support-${node.replace(/[^\w.-]+/g, "_")}-${time}.tar.zst`;
  if (file === "" || file === "-") return fail("usage", "--file requires a file name");
  const directory = await requireParentDirectory(context, file);
  if (!directory.ok) return directory;
  const isForced = flags.has("force");
  const existsError = fail("exists", `${file} already exists`, {
    hint: "pass a different --file, or --force to overwrite it",
  });
  const existing = await files.stat(file, { noFollow: true });
  if (!existing.ok) return existing;
  if (existing.value !== null && existing.value.kind !== "file") {
    return fail("exists", `${file} already exists and is not a regular file`, {
      hint: "pass a new file name to --file",
    });
  }
  if (existing.value !== null && !isForced) return existsError;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const show = createProgressLine(context);
  show(`${client.value.label} is collecting the support archive (up to two minutes)`);
  const bytes = await collectStream(client.value.download("/v1/support", MAX_BYTES)).then(ok, streamErrorToResult);
  show(undefined);
  if (!bytes.ok) return bytes;
  const written = await files.write(file, bytes.value, { mode: 0o600, ...(!isForced && { isNew: true }) });
  if (!written.ok) return written.error.code === "EEXIST" ? existsError : written;
  const sizeBytes = bytes.value.length;
  if (context.output !== "text") printJsonOrYaml(context, { file, sizeBytes });
  else {
    io.out(`${escapeControlChars(file)}\n`);
    io.err(
      `${formatSize(sizeBytes)}; contains names and addresses but no secrets; CONTENTS.txt in the archive lists what could not be read\n`,
    );
  }
  return ok(cctlExitCodes.done);
}
