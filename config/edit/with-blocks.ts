/**
 * Merges shared blocks into a node's document, so that one change can go to every controller although each has its own
 * document. This module does no I/O.
 */
import { isMap, isScalar, visit } from "yaml";
import type { Alias, Document as YamlDocument, Node, Scalar, YAMLMap, YAMLSeq } from "yaml";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { parseEditableYaml } from "./editable-yaml.ts";
import { API_SERVER_FIELDS } from "../kubernetes/patch-arguments.ts";

/** These blocks are the same on every controller. An omitted one is removed from the document. */
export const CLUSTER_WIDE_BLOCKS = ["addons", "manifests", "volumes", "k0s", "kubernetes"] as const;
/** These blocks can differ per node. An omitted one is left unchanged. */
const PER_NODE_BLOCKS = ["upgrades", "backup"] as const;
const SHAREABLE_BLOCKS: readonly string[] = [...CLUSTER_WIDE_BLOCKS, ...PER_NODE_BLOCKS];

interface EditableDocument {
  readonly document: YamlDocument;
  /** The root map, absent for an empty document. */
  readonly root?: YAMLMap;
}

/** Parses a document for editing. In a cloud-config, the root is the map under `corium`. */
function parseForEditing(text: string): EditableDocument | undefined {
  const document = parseEditableYaml(text);
  if (document.errors.length > 0) return undefined;
  if (document.contents === null) return { document };
  const root = document.has("corium") ? document.get("corium", true) : document.contents;
  return isMap(root) ? { document, root } : undefined;
}

/** Replaces each alias with a copy of its value, because an anchor and its aliases may be in different blocks. */
function expandAliases({ document }: EditableDocument): void {
  const anchors = new Map<string, Node>();
  const name = (_: unknown, node: Scalar | YAMLMap | YAMLSeq): void => {
    if (node.anchor !== undefined) anchors.set(node.anchor, node);
    delete node.anchor;
  };
  // Alias bombs are not a concern here, because validation has already refused them.
  const alias = (_: unknown, { source }: Alias): Node | undefined => anchors.get(source)?.clone() as Node | undefined;
  visit(document, { Scalar: name, Map: name, Seq: name, Alias: alias });
}

const keyOf = (key: unknown): unknown => (isScalar(key) ? key.value : key);

/** Removes `kubernetes.version`, which describes one node's image and is not shared. Returns true if it was there. */
function removeVersion(root: YAMLMap | undefined): boolean {
  const block: unknown = root?.get("kubernetes", true);
  const hadVersion = isMap(block) && block.delete("version");
  if (!isMap(block) || block.items.length === 0) root?.delete("kubernetes");
  return hadVersion;
}

/** The YAML for having no shared blocks. Empty text cannot be used, because it is not a valid document. */
const NO_BLOCKS = "addons: []\n";

/** Extracts the shareable blocks of a validated document as YAML, with their comments. */
export function extractClusterWideBlocks(text: string, names = SHAREABLE_BLOCKS): Result<string, AppError> {
  const opened = parseForEditing(text);
  if (opened === undefined) return fail("not-editable", "cannot extract the shared blocks from this document");
  expandAliases(opened);
  const { root } = opened;
  removeVersion(root);
  const extracted = parseEditableYaml("{}");
  const map = extracted.createNode({}) as YAMLMap;
  map.items = (root?.items ?? []).filter(({ key }) => names.includes(String(keyOf(key))));
  if (map.items.length === 0) return ok(NO_BLOCKS);
  extracted.contents = map as typeof extracted.contents;
  return ok(extracted.toString({ lineWidth: 0 }));
}

/**
 * Returns the node's document with the given blocks merged in. Both inputs must be validated. Comments and all other
 * blocks are preserved.
 */
export function mergeClusterWideBlocks(nodeDocument: string, blocks: string): Result<string, AppError> {
  const target = parseForEditing(nodeDocument);
  const opened = parseForEditing(blocks);
  if (opened === undefined) return fail("blocks", "the shared blocks must be a YAML map");
  expandAliases(opened);
  if (target?.root === undefined) {
    return fail("not-editable", "cannot merge the shared blocks into the node's document", {
      hint: "apply a complete document to this node",
    });
  }
  const { root } = target;
  const hasVersion = removeVersion(opened.root);
  const newPairs = opened.root?.items ?? [];
  const unsupported = newPairs.map(({ key }) => String(keyOf(key))).filter((key) => !SHAREABLE_BLOCKS.includes(key));
  if (hasVersion) unsupported.push("kubernetes.version");
  if (unsupported.length > 0) {
    return fail(
      "blocks",
      `cannot apply ${unsupported.join(", ")} to several nodes at once; only ${SHAREABLE_BLOCKS.join(", ")} can be shared`,
    );
  }
  const version: unknown = root.getIn(["kubernetes", "version"], true);
  for (const key of SHAREABLE_BLOCKS) {
    const pair = newPairs.find((one) => keyOf(one.key) === key);
    const at = root.items.findIndex((one) => keyOf(one.key) === key);
    if (pair !== undefined && at !== -1) root.items[at] = pair;
    else if (pair !== undefined) root.items.push(pair);
    else if (key === "kubernetes" && version !== undefined)
      for (const field of API_SERVER_FIELDS) root.deleteIn([key, field]);
    else if (at !== -1 && CLUSTER_WIDE_BLOCKS.some((one) => one === key)) root.items.splice(at, 1);
  }
  if (version !== undefined) root.setIn(["kubernetes", "version"], version);
  try {
    return ok(target.document.toString({ lineWidth: 0 }));
  } catch {
    return fail(
      "not-editable",
      "cannot replace the shared blocks: another block of the node's document uses a YAML anchor defined in them",
      {
        hint: "first apply a complete document without such an alias to this node",
      },
    );
  }
}
