/**
 * Checks that the files which the operator keeps are enough to restore every machine of the cluster file, and collects
 * those that the spare needs. It goes on after each missing file, so that one run names them all.
 */
import type { ClusterMachine } from "../../../config/cluster/model.ts";
import { renderMachineDocuments } from "../../../config/cluster/render.ts";
import { secretFilePath } from "../../../config/secrets/secret-files.ts";
import { checkResolvedSecret, listSecretFields } from "../../../config/secrets/secrets.ts";
import { withDocumentField } from "../../../config/edit/with-field.ts";
import { formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { formatNameList } from "../../../lib/core/name-list.ts";
import { ok } from "../../../lib/core/result.ts";
import { Secret } from "../../../lib/core/secret.ts";
import { type DeclaredImageBundle, listImageBundlesToUpload } from "../../../lib/images/bundle.ts";
import type { BundleFile } from "../../actions/push-images.ts";
import { type ReadSecret, type SecretsByName, readSecrets } from "../../actions/secrets.ts";
import type { Known } from "../../engine/model.ts";
import { findBundleFile } from "../discover/bundles.ts";
import { listSecretFiles } from "../discover/dry-run.ts";
import { type InspectedMachine, type RenderedMachine, problemFromError } from "../model.ts";
import { lintMissingSecrets } from "../plan/machine.ts";
import type { ApplySession } from "../session.ts";
import type { InheritedSettings } from "../../../config/inherited.ts";

/** Puts the spare in a machine's place, as the blank machine that the real restore would find there. */
export const standInFor = (
  { client, label, pin, trust, status }: InspectedMachine,
  machine: ClusterMachine,
  text = "",
): RenderedMachine => ({ client, label, pin, trust, status, machine, text, document: machine.settings, facts: {} });

/** A rehearsal has no peers, so the founder's document is rendered without the other machines. */
export function renderFounder(
  { cluster }: ApplySession,
  founder: ClusterMachine,
  images: readonly DeclaredImageBundle[],
  inherited?: InheritedSettings,
): Known<string> {
  const facts = { founder: founder.name, machines: new Map([[founder.name, { inherited }]]) };
  const rendered = renderMachineDocuments({ ...cluster, machines: [founder] }, facts);
  if (!rendered.ok) return rendered;
  const text = rendered.value[0]?.text ?? "";
  return images.length === 0 ? ok(text) : withDocumentField(text, ["images"], images);
}

export interface CheckedBundles {
  /** The bundles of the rehearsal's document. */
  readonly images: readonly DeclaredImageBundle[];
  readonly files: readonly BundleFile[];
  readonly problems: readonly Finding[];
  readonly warnings: readonly string[];
}

/** The spare runs the pods of all machines, so it also gets the bundles that only the other machines have. */
export async function checkBundles(
  session: ApplySession,
  founder: ClusterMachine,
  architecture: string | undefined,
): Promise<CheckedBundles> {
  const own = founder.settings.images ?? [];
  const all = [...own, ...session.cluster.machines.flatMap(({ settings }) => settings.images ?? [])];
  const distinct = all.filter(({ sha256 }, at) => all.findIndex((each) => each.sha256 === sha256) === at);
  const [images, files]: [DeclaredImageBundle[], BundleFile[]] = [[], []];
  const [problems, warnings]: [Finding[], string[]] = [[], []];
  for (const declared of distinct) {
    // Two machines may give the same name to different bundles.
    const isNameTaken = images.some(({ name }) => name === declared.name);
    const bundle = isNameTaken ? { ...declared, name: `bundle-${declared.sha256.slice(0, 8)}` } : declared;
    const isUploaded = listImageBundlesToUpload({ images: [bundle] }).length > 0;
    const file = isUploaded ? await findBundleFile(session, declared, architecture) : undefined;
    const isOwn = own.includes(declared);
    if (file?.ok === false) {
      // Another machine's bundle may be for another architecture.
      if (isOwn || file.error.code === "not-pushed") problems.push(problemFromError(file.error));
      else warnings.push(`image bundle ${declared.name} is left out: ${formatErrorOnOneLine(file.error)}`);
    } else if (!isOwn && declared.seed !== undefined) {
      warnings.push(`image bundle ${declared.name} is left out: it is on the seed media of another machine`);
    } else {
      images.push(bundle);
      if (file !== undefined) files.push({ ...file.value, name: bundle.name });
    }
  }
  return { images, files, problems, warnings };
}

/** Returns the founder's secrets, and a problem for each secret that any machine would lack or refuse. */
export async function checkSecrets(
  { cluster, context }: ApplySession,
  founder: ClusterMachine,
  readSecret: ReadSecret,
): Promise<{ readonly secrets: SecretsByName; readonly problems: readonly Finding[] }> {
  const needs = cluster.machines.flatMap((machine) =>
    listSecretFiles({ document: machine.settings }).map((file) => ({ machine, file })),
  );
  const secrets: Record<string, string> = {};
  const problems: Finding[] = [];
  for (const [name, users] of Map.groupBy(needs, ({ file }) => file.name)) {
    const files = users.slice(0, 1).map(({ file }) => file);
    const read = await readSecrets(files, readSecret);
    const text = read.ok ? read.value[name] : undefined;
    const invalid = users.flatMap(({ machine }) =>
      text === undefined ? [] : lintSecret(machine, name, text, context.clock.nowMs()),
    );
    const [problem] = read.ok ? [...lintMissingSecrets(files, read.value), ...invalid] : [problemFromError(read.error)];
    const names = [...new Set(users.map(({ machine }) => machine.name))];
    if (problem !== undefined)
      problems.push({ ...problem, message: `${formatNameList(names, 5)}: ${problem.message}` });
    if (text !== undefined && names.includes(founder.name)) secrets[name] = text;
  }
  return { secrets, problems };
}

const lintSecret = ({ settings, role }: ClusterMachine, name: string, text: string, nowMs: number): Finding[] =>
  listSecretFields(settings).flatMap(({ path, source }) => {
    if (source?.file !== secretFilePath(name)) return [];
    const checked = checkResolvedSecret(path, new Secret(path, text), { role, nowMs });
    return checked.ok ? [] : problemFromError(checked.error);
  });
