/** A document with other blocks: what is given to every controller of a cluster, each of which has its own document. Pure. */
import { isMap, isScalar, visit } from "yaml";
import type { Alias, Document as YamlDocument, Node, Scalar, YAMLMap, YAMLSeq } from "yaml";
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import { openText } from "./edited-text.ts";

/** The same on every controller; one that is not given goes from the document. */
const CONTENT = ["addons", "manifests", "k0s"] as const;
/** The blocks that each node has for itself; one that is not given stays. */
const OWN = ["upgrades", "backup"] as const;
const ALL: readonly string[] = [...CONTENT, ...OWN];

interface Opened {
  readonly document: YamlDocument;
  /** Absent in an empty document. */
  readonly root?: YAMLMap;
}

/** In a cloud-config ours is below one key of it. */
function open(text: string): Opened | undefined {
  const document = openText(text);
  if (document.errors.length > 0) return undefined;
  if (document.contents === null) return { document };
  const root = document.has("corium") ? document.get("corium", true) : document.contents;
  return isMap(root) ? { document, root } : undefined;
}

/** Named values and where they are used lie in different blocks sometimes: then each is written out. */
function writeOutAliases({ document }: Opened): void {
  const named = new Map<string, Node>();
  const name = (_: unknown, node: Scalar | YAMLMap | YAMLSeq): void => {
    if (node.anchor !== undefined) named.set(node.anchor, node);
    delete node.anchor;
  };
  // A document that would grow beyond all bounds was refused when it was read.
  const alias = (_: unknown, { source }: Alias): Node | undefined => named.get(source)?.clone() as Node | undefined;
  visit(document, { Scalar: name, Map: name, Seq: name, Alias: alias });
}

const keyOf = (key: unknown): unknown => (isScalar(key) ? key.value : key);

/** What says that there are none: an empty text is no document. */
const NONE = "addons: []\n";

/** The blocks of a document that has been validated, as YAML, with their comments. */
export function blocksOf(text: string): Result<string, AppError> {
  const opened = open(text);
  if (opened === undefined) return fail("not-editable", "the blocks of this document can't be taken out of it");
  writeOutAliases(opened);
  const { root } = opened;
  const taken = openText("{}");
  const map = taken.createNode({}) as YAMLMap;
  map.items = (root?.items ?? []).filter(({ key }) => ALL.includes(String(keyOf(key))));
  if (map.items.length === 0) return ok(NONE);
  taken.contents = map as typeof taken.contents;
  return ok(taken.toString({ lineWidth: 0 }));
}

/** `own` has been validated, and so have `blocks`; comments and all other blocks of `own` stay as they are. */
export function withBlocks(own: string, blocks: string): Result<string, AppError> {
  const target = open(own);
  const opened = open(blocks);
  if (opened === undefined) return fail("blocks", "the blocks are no map of blocks");
  writeOutAliases(opened);
  if (target?.root === undefined) {
    return fail("not-editable", "the node's own document can't be given other blocks", {
      hint: "apply a whole document to this node",
    });
  }
  const { root } = target;
  const given = opened.root?.items ?? [];
  const strange = given.map(({ key }) => String(keyOf(key))).filter((key) => !ALL.includes(key));
  if (strange.length > 0) {
    return fail("blocks", `${strange.join(", ")} can't be given to several nodes; only ${ALL.join(", ")} can`);
  }
  for (const key of ALL) {
    const pair = given.find((one) => keyOf(one.key) === key);
    const at = root.items.findIndex((one) => keyOf(one.key) === key);
    if (pair !== undefined && at !== -1) root.items[at] = pair;
    else if (pair !== undefined) root.items.push(pair);
    else if (at !== -1 && CONTENT.some((one) => one === key)) root.items.splice(at, 1);
  }
  try {
    return ok(target.document.toString({ lineWidth: 0 }));
  } catch {
    return fail("not-editable", "other blocks of the node's own document use a value that is named in one of these", {
      hint: "apply a whole document to this node first, without such a reference",
    });
  }
}
