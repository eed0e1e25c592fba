/** Implements `cctl images`, which uploads, lists and removes a node's container image bundles. */
import { createHash } from "node:crypto";
import { isDnsLabel } from "../../config/names.ts";
import type { ImagesAnswer, PushAnswer } from "../../api/images.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type ImageBundle, MAX_IMAGE_BUNDLE_BYTES, notTarError } from "../../provision/images/model.ts";
import { requireUserConfirmation } from "../client/confirmation-prompt.ts";
import { printResponse, printJsonOrYaml } from "../client/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { hasTarMagic } from "../../lib/archive/tar.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { uploadWithResume, type UploadProgressCallback } from "../client/resumable-upload.ts";
import { formatAlignedTable } from "../output/printable.ts";
import { MAX_UPLOAD_REQUEST_BYTES } from "../upgrade/slices.ts";

export const imagesCommands: readonly CctlCommand[] = [
  {
    words: ["images", "push"],
    operands: "ADDR FILE",
    summary: "Upload a bundle of container images for k0s to import",
    example: "cctl images push node1 apps.tar --name apps",
    flags: [{ name: "name", value: "NAME", help: "Set the bundle's name on the node (default: from the file name)" }],
    run: push,
  },
  {
    words: ["images", "list"],
    operands: "ADDR",
    summary: "List the image bundles on a node",
    example: "cctl images list node1",
    flags: [],
    run: list,
  },
  {
    words: ["images", "remove"],
    operands: "ADDR NAME",
    summary: "Remove the bundles with this name that the document does not list",
    example: "cctl images remove node1 apps",
    flags: [],
    run: remove,
  },
];

interface BundleFile extends ImageBundle {
  readonly path: string;
  readonly sizeBytes: number;
}

const bundleNameFromPath = (path: string): string =>
  path
    .toLowerCase()
    .replace(/^.*\/|\.tar$/g, "")
    .replace(/[^a-z0-9]+/g, "-");

async function push(context: CctlContext, { positionals, flags }: ParsedArguments): Promise<Result<number, AppError>> {
  const [node = "", path = ""] = positionals;
  const name = flags.get("name") ?? bundleNameFromPath(path);
  if (!isDnsLabel(name))
    return fail("usage", `invalid bundle name '${name}'`, {
      hint: "pass --name NAME with at most 63 characters: a-z, 0-9 and hyphens",
    });
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const file = await hashFile(context, name, path);
  if (!file.ok) return file;
  const { sha256, sizeBytes } = file.value;
  const last: { state?: PushAnswer["state"] } = {};
  const sent = await uploadWithResume(context, client.value, async (onProgress) => {
    const result = await uploadRemainder(context, client.value, file.value, onProgress);
    if (result.ok) last.state = result.value;
    return result.ok ? ok(undefined) : result;
  });
  if (!sent.ok) return sent;
  const { state } = last;
  const stateText =
    state === "waiting"
      ? "k0s imports it once the node's document lists it under images"
      : "it is in the k0s import directory";
  if (context.output === "text")
    context.io.out(`${client.value.label} has the bundle ${name}; ${stateText}\nsha256: ${sha256}\n`);
  else printJsonOrYaml(context, { name, sha256, sizeBytes, state, sentBytes: sent.value });
  return ok(cctlExitCodes.done);
}

async function hashFile(
  { largeFiles }: CctlContext,
  name: string,
  path: string,
): Promise<Result<BundleFile, AppError>> {
  const hash = createHash("sha256");
  let sizeBytes = 0;
  for (let isAtEnd = false; !isAtEnd && sizeBytes <= MAX_IMAGE_BUNDLE_BYTES;) {
    const read = await largeFiles.readAt(path, sizeBytes, MAX_UPLOAD_REQUEST_BYTES);
    if (!read.ok) return fail("bundle", "failed to read the image bundle", { cause: read.error });
    if (sizeBytes === 0 && !hasTarMagic(read.value)) return notTarError(path);
    hash.update(read.value);
    sizeBytes += read.value.length;
    isAtEnd = read.value.length < MAX_UPLOAD_REQUEST_BYTES;
  }
  if (sizeBytes > MAX_IMAGE_BUNDLE_BYTES)
    return fail("bundle", `${path} is larger than ${formatSize(MAX_IMAGE_BUNDLE_BYTES)}`);
  return ok({ name, path, sizeBytes, sha256: hash.digest("hex") });
}

async function uploadRemainder(
  context: CctlContext,
  client: NodeClient,
  { name, path, sha256, sizeBytes }: BundleFile,
  onProgress: UploadProgressCallback,
): Promise<Result<PushAnswer["state"], AppError>> {
  let response = await client.post(`/v1/images/${name}/offer`, { sha256, sizeBytes });
  for (let sentTo = 0; response.ok;) {
    const { reached, state } = response.value.json as PushAnswer;
    if (state !== "partial") return ok(state);
    if (!(reached >= sentTo && reached < sizeBytes))
      return fail("protocol", `${client.label} lost the part of the bundle that was already uploaded`, {
        hint: "upload one bundle at a time",
      });
    const length = Math.min(MAX_UPLOAD_REQUEST_BYTES, sizeBytes - reached);
    const read = await context.largeFiles.readAt(path, reached, length);
    if (!read.ok) return fail("bundle", "failed to read the image bundle", { cause: read.error });
    if (read.value.length < length) return fail("bundle", `${path} was truncated during the upload`);
    response = await client.put(
      `/v1/images/${name}?sha256=${sha256}&sizeBytes=${sizeBytes}&offset=${reached}`,
      read.value,
    );
    sentTo = reached + length;
    if (response.ok) onProgress(length, sizeBytes - sentTo);
  }
  return response;
}

const formatBundleTable = ({ bundles }: ImagesAnswer): string =>
  formatAlignedTable(
    ["NAME", "SHA256", "SIZE", "STATE", "IN DOCUMENT"],
    bundles.map((each) => [
      each.name,
      each.sha256.slice(0, 12),
      formatSize(each.sizeBytes),
      each.state,
      each.isNamed ? "yes" : "no",
    ]),
  );

async function list(
  context: CctlContext,
  { positionals: [node = ""] }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, node);
  const response = client.ok ? await client.value.get("/v1/images") : client;
  if (!response.ok) return response;
  printResponse<ImagesAnswer>(context, response.value, (body) =>
    body.bundles.length === 0 ? "no image bundles\n" : formatBundleTable(body),
  );
  return ok(cctlExitCodes.done);
}

async function remove(
  context: CctlContext,
  { positionals: [node = "", name = ""] }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const agreed = await requireUserConfirmation(context, `Remove the image bundle ${name} from ${client.value.label}`);
  const response = agreed.ok ? await client.value.post(`/v1/images/${encodeURIComponent(name)}/remove`, {}) : agreed;
  if (!response.ok) return response;
  printResponse<ImagesAnswer>(context, response.value, (body) => `removed:\n${formatBundleTable(body)}`);
  return ok(cctlExitCodes.done);
}
