/** Parses and validates a cluster file. It does not access the network, disk or clock. */
import type * as z from "zod";
import { type Finding, hasErrors } from "../../lib/core/finding.ts";
import { collectSecretValues, maskKnownSecrets } from "../secrets/known-secrets.ts";
import { type LimitedFindings, limitFindings } from "../findings/limit-findings.ts";
import { isBlank, locateProblem, parseDocument } from "../load.ts";
import { clusterFileHints, clusterFileMessages } from "../messages/cluster-file.ts";
import { isControllerMachine } from "./model.ts";
import { isMacAddress, normalizeInterfaceMatch } from "../values/names.ts";
import { addPasteArtifactHints } from "../findings/paste-artifacts.ts";
import { type DocumentFieldPath, formatDocumentPath, getValueAtPath } from "../path.ts";
import { findEmptyKeyProblem, findKeysWithoutValue } from "../schema/empty-keys.ts";
import { type DeepReadonlyDefined, documentSchema } from "../schema/root.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { validateAgainstSchema } from "../findings/shape.ts";
import { findSplitKernelArgs } from "../kernel/split-kernel-args.ts";
import { explainEncryptedFile } from "../secrets/unfilled-secret.ts";
import { type DecodedYaml, decodeYamlDocument, type DocumentProblem } from "../yaml/yaml.ts";
import { checkMachineList, checkMesh, checkSharedSettings, checkWorkerRanges } from "./checks.ts";
import {
  checkAddressConflicts,
  checkBlockProblems,
  mayBeRunning,
  checkDeferring,
  type ClusterFileOptions,
  type DocumentCheck,
} from "./defer.ts";
import { CLUSTER_FILE_KEYS } from "./detect.ts";
import { groupMachineFindings, identifyFinding, type MachineFinding, toFileFinding, traceFinding } from "./findings.ts";
import { completeDocument } from "./generate.ts";
import { checkHub } from "./hub-checks.ts";
import { withHubTunnel } from "./hub.ts";
import { mergeBlocks, withoutControllerFields } from "./merge.ts";
import { findMeshAddress } from "./mesh.ts";
import type { ClusterFile, ClusterMachine, ClusterMesh, MachineEntry } from "./model.ts";
import { chooseDefaultFounder } from "./render.ts";
import { clusterFileOutlineSchema, MESH_DEFAULTS } from "./schema.ts";
import {
  EMPTY_MAP,
  getTree,
  getTreeItems,
  type MapTree,
  measureTree,
  readTree,
  type Tree,
  type TreeSize,
} from "./tree.ts";
import { formatWrittenDocument, writeTree } from "./write.ts";
import { withWorkerBackup } from "./worker-backup.ts";
import { checkWorkerPatches, withControllerNetwork } from "./worker-network.ts";

export { isClusterFile } from "./detect.ts";

export interface ParsedClusterFile extends LimitedFindings {
  /** Present if and only if there are no errors. */
  readonly cluster?: ClusterFile;
}

/** Stands in for the machines' addresses, some of which may be unknown until the machines are found. */
const PLACEHOLDER_MEMBER = "192.0.2.1";
/** Every machine's document repeats the shared blocks and is validated on its own, so their total bounds the work. */
const MAX_SHARED = { chars: 64 * 1024 * 1024, values: 1_000_000 };

type Outline = DeepReadonlyDefined<z.input<typeof clusterFileOutlineSchema>>;

/**
 * Parses a cluster file and validates each machine's document with `checkDocument`. Findings have their path and
 * position in the cluster file, and appear once however many machines they concern.
 */
export function parseClusterFile(
  text: string,
  options: ClusterFileOptions,
  checkDocument: DocumentCheck = (document, nowMs) => parseDocument(document, { ...options, nowMs }),
): ParsedClusterFile {
  const decoded = decodeYamlDocument(text, CLUSTER_FILE_KEYS);
  const { problems, outline } = readOutline(decoded);
  const findings = problems.filter((one) => !mayBeRunning(one)).map((problem) => toFileFinding(decoded, problem));
  const spared = problems.filter(mayBeRunning);
  const checked =
    outline && !hasErrors(findings)
      ? checkMachines(decoded, outline, readTree(text), checkDocument, options)
      : undefined;
  const later = checkBlockProblems(
    decoded,
    [...spared, ...(checked?.spared ?? [])],
    checked?.cluster?.machines,
    options,
  );
  const all = finishFindings([...findings, ...(checked?.findings ?? []), ...later.findings], decoded, options.file);
  const limited = limitFindings(explainEncryptedFile(addPasteArtifactHints(all, text), text));
  return checked?.cluster === undefined || hasErrors(all)
    ? limited
    : {
        ...limited,
        cluster: { ...checked.cluster, machines: later.machines, ...(options.file && { file: options.file }) },
      };
}

function readOutline(decoded: DecodedYaml): {
  readonly problems: readonly DocumentProblem[];
  readonly outline?: Outline;
} {
  const isOtherFile =
    decoded.root === undefined
      ? decoded.problems.some(({ code }) => code === "no-configuration")
      : !Object.keys(decoded.root).some((key) => CLUSTER_FILE_KEYS.includes(key));
  if (isOtherFile) return { problems: [{ ...clusterFileMessages.notAClusterFile(), path: [] }] };
  if (decoded.root === undefined) return { problems: decoded.problems };
  // Keys that start with `x-` hold anchors and notes.
  const root = Object.fromEntries(Object.entries(decoded.root).filter(([key]) => !key.startsWith("x-")));
  const { machines } = root;
  if (Array.isArray(machines))
    root["machines"] = machines.map((machine: unknown, index) => withMacAsWritten(decoded, machine, index));
  const { problems, value } = validateAgainstSchema(clusterFileOutlineSchema, root, decoded.places);
  const templates = new Set(decoded.problems.map(({ path }) => formatDocumentPath(path)));
  const shape = problems.filter(({ path }) => !templates.has(formatDocumentPath(path))).map(withOutlineHint);
  const refused = new Set(shape.map(({ path }) => formatDocumentPath(path)));
  const valueless = findKeysWithoutValue(clusterFileOutlineSchema, root)
    .filter(({ path }) => !refused.has(formatDocumentPath(path)))
    .flatMap(({ path, ...key }) => {
      // A block may have no fields, and a machine that lacks what it needs is reported by itself.
      const losesNothing = path[0] !== "mesh" && path[0] !== "hub";
      const found = findEmptyKeyProblem(key, { isBlank: isBlank(decoded, path), losesNothing });
      return found === undefined ? [] : { ...found, path };
    });
  return {
    problems: [
      ...decoded.problems.map(withClusterFileWording),
      ...shape,
      ...valueless,
      ...findForeignBlockKeys(root),
      // A machine's document is written with one entry on each line, which no longer shows how the list was typed.
      ...listBlockPaths(root).flatMap((block) => findSplitKernelArgs(decoded, block)),
    ],
    outline: value as Outline,
  };
}

const withClusterFileWording = (problem: DocumentProblem): DocumentProblem =>
  problem.hint === yamlErrorMessages.secondDocument().hint
    ? { ...problem, ...clusterFileMessages.secondDocument() }
    : problem;

function listBlockPaths(root: Readonly<Record<string, unknown>>): readonly DocumentFieldPath[] {
  const machines: readonly unknown[] = Array.isArray(root["machines"]) ? root["machines"] : [];
  return [["all"], ["controllers"], ["workers"], ...machines.map((_, index) => ["machines", index, "document"])];
}

/**
 * Finds top-level keys that were indented into a block. A `corium` key there would turn the machine's document into a
 * cloud-config, and a node would ignore every other field.
 */
function findForeignBlockKeys(root: Readonly<Record<string, unknown>>): readonly DocumentProblem[] {
  return listBlockPaths(root)
    .flatMap((block) => ["corium", ...CLUSTER_FILE_KEYS].map((key) => [...block, key]))
    .filter((path) => getValueAtPath(root, path) !== undefined)
    .map((path) => {
      const key = String(path.at(-1));
      return {
        ...(key === "corium" ? clusterFileMessages.wrappedBlock() : clusterFileMessages.indentedKey(key)),
        path,
      };
    });
}

/** YAML reads a MAC address such as `525400000011` or `5254000000e1` as a number. */
function withMacAsWritten({ places }: DecodedYaml, machine: unknown, index: number): unknown {
  const mac = places.get(formatDocumentPath(["machines", index, "mac"]))?.source ?? "";
  return typeof getValueAtPath(machine, ["mac"]) === "number" && isMacAddress(mac)
    ? { ...(machine as object), mac }
    : machine;
}

function withOutlineHint(problem: DocumentProblem): DocumentProblem {
  const { code, path } = problem;
  const key = String(path.at(-1));
  // YAML reads an unquoted [2001:db8::11] as a list.
  if (code === "type" && key === "address") return { hint: clusterFileHints.oneAddress, ...problem };
  if (code === "unknown-key" && path[0] === "hub" && /^presharedKey(?:From)?$/.test(key))
    return { ...problem, hint: clusterFileHints.hubPeerField(key) };
  if (code !== "unknown-key" || path[0] === "mesh" || path[0] === "hub" || !Object.hasOwn(documentSchema.shape, key))
    return problem;
  return { ...problem, hint: path.length === 1 ? clusterFileHints.belowAll(key) : clusterFileHints.belowDocument(key) };
}

function checkMachines(
  decoded: DecodedYaml,
  outline: Outline,
  file: Tree,
  checkDocument: DocumentCheck,
  options: ClusterFileOptions,
): {
  readonly findings: readonly Finding[];
  readonly spared?: readonly DocumentProblem[];
  readonly cluster?: ClusterFile;
} {
  const mesh: ClusterMesh | undefined = outline.mesh && { ...MESH_DEFAULTS, ...outline.mesh };
  const problems: DocumentProblem[] = [];
  const entries = mergeMachines(outline, file, mesh, (problem) => problems.push(problem));
  if (entries === undefined)
    return { findings: [toFileFinding(decoded, { ...clusterFileMessages.documentsTooLarge(), path: ["machines"] })] };
  const founder = chooseDefaultFounder(entries);
  const found: MachineFinding[] = [];
  const positionOf = (path: DocumentFieldPath) => decoded.positionOf(locateProblem(decoded, { path, code: "" }));
  const parsed = withControllerNetwork(entries).flatMap((machine): readonly ClusterMachine[] => {
    // The range stands in for the machine's address, so that an overlap gives the same message for every machine.
    const meshValues = mesh && { settings: mesh, address: mesh.network, peers: [] };
    const written = writeTree(
      completeDocument(withHubTunnel(machine, outline.hub), {
        isFounder: machine.name === founder && isControllerMachine(machine),
        unicastPeers: [],
        memberAddresses: [PLACEHOLDER_MEMBER],
        mesh: meshValues,
      }),
    );
    const { findings, document, deferred } = checkDeferring(checkDocument, formatWrittenDocument(written), options);
    for (const finding of findings) found.push({ machine, finding: traceFinding(decoded, written, finding) });
    const position = positionOf(["machines", machine.index]);
    const deferredErrors = deferred.map((one) => ({ field: one.path, finding: traceFinding(decoded, written, one) }));
    return document === undefined ? [] : [{ ...machine, settings: document, position, deferredErrors }];
  });
  const { machines, conflicts } = checkAddressConflicts(decoded, parsed, mesh, options);
  const findings = [
    ...problems.filter((one) => !mayBeRunning(one)),
    ...checkMachineList(entries, (path) => positionOf(path).line),
    ...(mesh === undefined ? [] : checkMesh(mesh, entries)),
    ...checkHub(outline.hub, mesh, machines),
    ...checkSharedSettings(machines),
    ...checkWorkerRanges(machines),
    ...checkWorkerPatches(machines),
    ...(entries.some(({ role }) => role === "worker") ? [] : checkUnusedWorkersBlock(outline)),
  ].map((problem) => toFileFinding(decoded, problem));
  const name = machines[0]?.settings.cluster.name ?? "";
  return {
    findings: [...groupMachineFindings(found, entries), ...findings, ...conflicts],
    spared: problems.filter(mayBeRunning),
    cluster: { name, ...(mesh === undefined ? {} : { mesh }), ...(outline.hub && { hub: outline.hub }), machines },
  };
}

/** Returns undefined if the documents would be too large. */
function mergeMachines(
  outline: Outline,
  file: Tree,
  mesh: ClusterMesh | undefined,
  report: (problem: DocumentProblem) => void,
): readonly MachineEntry[] | undefined {
  const blockOf = (parent: Tree | undefined, key: string): MapTree => {
    const block = getTree(parent, key);
    return block?.kind === "map" ? block : EMPTY_MAP;
  };
  const controllers = mergeBlocks(blockOf(file, "all"), blockOf(file, "controllers"), report);
  const workers = mergeBlocks(withoutControllerFields(blockOf(file, "all")), blockOf(file, "workers"), report);
  const workerCount = outline.machines.filter(({ role }) => role === "worker").length;
  const [worker, controller] = [measureTree(workers), measureTree(controllers)];
  const isOver = (unit: keyof TreeSize): boolean =>
    worker[unit] * workerCount + controller[unit] * (outline.machines.length - workerCount) > MAX_SHARED[unit];
  if (isOver("chars") || isOver("values")) return undefined;
  const trees = getTreeItems(getTree(file, "machines"));
  return outline.machines.map(({ name, role, address, mac }, index) => {
    const own = blockOf(trees[index], "document");
    const merged = mergeBlocks(role === "worker" ? workers : controllers, own, report);
    const fields =
      role === "worker" ? withWorkerBackup(merged, blockOf(file, "all"), [blockOf(file, "workers"), own]) : merged;
    const fixedMeshAddress = mesh && findMeshAddress(fields, mesh);
    return {
      index,
      name,
      role,
      fields,
      hasOwnJoin: getTree(own, "join") !== undefined,
      ...(address === undefined ? {} : { address }),
      ...(mac === undefined ? {} : { mac: normalizeInterfaceMatch(mac) }),
      ...(fixedMeshAddress === undefined ? {} : { fixedMeshAddress }),
    };
  });
}

/** Finds wrong keys and values in a block that no machine uses yet. A missing field may come from another block. */
const checkUnusedWorkersBlock = ({ workers = {} }: Outline): readonly DocumentProblem[] =>
  validateAgainstSchema(documentSchema, workers, new Map())
    .problems.filter(({ code }) => code !== "missing")
    .map((problem) => ({ ...problem, path: ["workers", ...problem.path] }));

/** Sorts the findings, removes duplicates, and masks the secrets of every block in every message. */
function finishFindings(
  findings: readonly Finding[],
  { root }: DecodedYaml,
  file: string | undefined,
): readonly Finding[] {
  if (findings.length === 0) return findings;
  const machines = root?.["machines"];
  const documents = Array.isArray(machines)
    ? machines.flatMap((each: unknown) => [each, getValueAtPath(each, ["document"])])
    : [];
  const secrets = [
    ...new Set([root, ...Object.values(root ?? {}), ...documents].flatMap(collectSecretValues)),
  ].toSorted((a, b) => b.length - a.length);
  return [...new Map(findings.map((finding) => [identifyFinding(finding), finding])).values()]
    .toSorted((a, b) => (a.line ?? 0) - (b.line ?? 0) || (a.column ?? 0) - (b.column ?? 0))
    .map((finding) => ({
      ...finding,
      message: maskKnownSecrets(finding.message, secrets),
      ...(finding.hint === undefined ? {} : { hint: maskKnownSecrets(finding.hint, secrets) }),
      ...(file === undefined ? {} : { file }),
    }));
}
