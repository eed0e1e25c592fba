/** Finds the image bundles that machines lack in the directory `images` next to the cluster file. */
import { join } from "node:path";
import { buildClusterSpec, describeMissingK0sImages } from "../../../k0s/images/select.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { collectResults, err, ok } from "../../../lib/core/result.ts";
import { type ImageBundle, isSameImageBundle, listImageBundlesToUpload } from "../../../lib/images/bundle.ts";
import { describeImageDefects, unusableBundleError } from "../../../lib/images/check.ts";
import { listBundledNames } from "../../../lib/images/names.ts";
import { type BundleFile, bundleNameFromPath } from "../../actions/push-images.ts";
import { DEFAULT_ARCHITECTURE, checkBundleFile } from "../../commands/images-check.ts";
import type { Known } from "../../engine/model.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { type PlannedMachine, problemFromError } from "../model.ts";
import type { ApplySession } from "../session.ts";

const DIRECTORY_NAME = "images";
const BUNDLE_FILE_NAME = /\.(?:tar|gz|tgz|zst|zstd|tzst)$/i;

/** Returns an error only if a request fails. A bundle that is not at hand is one of the machine's `problems`. */
export async function findImageBundles(
  session: ApplySession,
  machines: readonly PlannedMachine[],
): Promise<Known<readonly PlannedMachine[]>> {
  const planned = await mapConcurrently(machines, async (one): Promise<Known<PlannedMachine>> => {
    const wanted = listNewBundles(one);
    if (wanted.length === 0) return ok(one);
    const listed = await one.client.get("/v1/images");
    if (!listed.ok && listed.error.code !== "not-installed") return listed;
    const { bundles = [], architecture = one.answer?.firstBoot?.architecture } = listed.ok ? listed.value.json : {};
    // A reset erases the machine's bundles.
    const kept = one.action === "replace" ? [] : bundles.filter(({ state }) => state !== "partial");
    const missing = wanted.filter(({ sha256 }) => !kept.some((each) => each.sha256 === sha256));
    const pushTo = one.status.setup?.isLive === true ? undefined : one.client.name;
    const found = await Promise.all(missing.map((bundle) => findBundleFile(session, bundle, architecture, pushTo)));
    const files = found.flatMap((file) => (file.ok ? file.value : []));
    return ok({
      ...withImageWarnings(one, [
        // Without the machine's architecture, an image that seems unusable may be the right one.
        ...(architecture === undefined ? [] : files.flatMap(warnAboutBundle)),
        ...warnAboutK0sImages(one, files, machines),
      ]),
      bundles: files,
      problems: [...one.problems, ...found.flatMap((file) => (file.ok ? [] : problemFromError(file.error)))],
    });
  });
  return collectResults(planned);
}

function withImageWarnings(one: PlannedMachine, messages: readonly string[]): PlannedMachine {
  const { answer } = one;
  if (answer === undefined || messages.length === 0) return one;
  const added = messages.map((message): Finding => ({
    severity: "warning",
    code: "missing-images",
    path: "images",
    message,
  }));
  const { firstBoot, warnings } = answer;
  return firstBoot === undefined
    ? { ...one, answer: { ...answer, warnings: [...warnings, ...added] } }
    : { ...one, answer: { ...answer, firstBoot: { ...firstBoot, warnings: [...firstBoot.warnings, ...added] } } };
}

const warnAboutBundle = ({ name, images }: BundleFile): readonly string[] =>
  describeImageDefects(images).map((line) => `image bundle ${name}: ${line}`);

/** Names k0s's missing images before a first boot. If cctl has not read all bundles, the machine reports them. */
function warnAboutK0sImages(
  one: PlannedMachine,
  files: readonly BundleFile[],
  machines: readonly PlannedMachine[],
): readonly string[] {
  const { answer, document } = one;
  const firstBoot = answer?.firstBoot;
  const controller = [one, ...machines].find((each) => each.document.role !== "worker");
  if (!firstBoot?.k0sImages || !controller || files.length !== document.images?.length) return [];
  const node = { document, spec: buildClusterSpec(controller.document) };
  const bundled = listBundledNames(files.flatMap(({ images }) => images));
  const message = describeMissingK0sImages(firstBoot.k0sImages, node, bundled);
  return message === undefined ? [] : [message];
}

function listNewBundles({ action, document, current }: PlannedMachine): readonly ImageBundle[] {
  const running = action === "change" || action === "move" ? (current?.document.images ?? []) : [];
  const wanted = action === "none" ? [] : listImageBundlesToUpload(document);
  return wanted.filter((bundle) => !running.some((each) => isSameImageBundle(each, bundle)));
}

/** The hash identifies the file. Its name only decides which one is read first. `pushTo` is a node to name in the hint. */
export async function findBundleFile(
  { context, secretSources, checkedBundles }: ApplySession,
  { name, sha256 }: ImageBundle,
  architecture: string | undefined,
  pushTo?: string,
): Promise<Known<BundleFile>> {
  const directory = secretSources.directory && join(secretSources.directory, DIRECTORY_NAME);
  const listed = directory === undefined ? ok([]) : await context.files.list(directory);
  if (!listed.ok && listed.error.code !== "ENOENT") return listed;
  const hasName = (file: string): number => Number(bundleNameFromPath(file) === name);
  const files = (listed.ok ? listed.value : []).filter((file) => BUNDLE_FILE_NAME.test(file));
  const details: string[] = [];
  for (const file of files.toSorted((a, b) => hasName(b) - hasName(a))) {
    const path = join(directory ?? "", file);
    const key = `${architecture} ${path}`;
    const checking = checkedBundles.get(key) ?? checkBundleFile(context, path, architecture ?? DEFAULT_ARCHITECTURE);
    checkedBundles.set(key, checking);
    const report = await checking;
    if (!report.ok || report.value.sha256 !== sha256) {
      details.push(report.ok ? `${path} has sha256 ${report.value.sha256}` : describeUnread(path, report.error));
      continue;
    }
    // A machine whose architecture is unknown checks the bundle itself.
    const defect = architecture === undefined ? undefined : report.value.defect;
    return defect === undefined ? ok({ ...report.value, name, path }) : err(unusableBundleError(path, defect));
  }
  const push = pushTo === undefined ? "" : `, or run \`cctl images push ${pushTo} FILE --name ${name}\``;
  return fail("not-pushed", `image bundle ${name} with sha256 ${sha256} was not found`, {
    details,
    hint: `put its file, or a link to it, in ${DIRECTORY_NAME}/ next to the cluster file${push}`,
  });
}

const describeUnread = (path: string, error: AppError): string => `${path}: ${(error.cause ?? error).message}`;
