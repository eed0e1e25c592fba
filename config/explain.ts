import { clusterFileOutlineSchema } from "./cluster/schema.ts";
import { findClosestWord } from "./values/names.ts";
import { type FieldClass, getFieldMeta } from "./schema/meta.ts";
import { type DocumentField, DOCUMENT_FIELDS } from "./schema/table.ts";
import { getSchemaShape, listSchemaFields, type SchemaShape } from "./schema/walk.ts";

export interface FieldDocumentation {
  /** The field's path pattern, such as `wireguard[].peers[].endpoint`. */
  readonly pattern: string;
  readonly kind: string;
  readonly description: string;
  readonly isRequired: boolean;
  readonly default?: unknown;
  /** The constraint that a value must meet in addition to its type. */
  readonly rule?: string;
  /** Example values, each valid on its own. */
  readonly examples: readonly unknown[];
  /** The release that introduced the field. */
  readonly since: string;
  readonly isSecret: boolean;
  /** The field's direct children, in schema order. */
  readonly fields: readonly { readonly name: string; readonly isRequired: boolean; readonly description: string }[];
  readonly class: FieldClass | undefined;
}

const FIRST_RELEASE = "0.1";
const CLUSTER_FILE_RELEASE = "0.2";

/** The release that introduced each later field, together with the fields below it. List a block before its fields. */
const ADDED_FIELDS: Readonly<Record<string, string>> = {
  "addons[].repository.password": "0.2",
  "addons[].repository.passwordFrom": "0.2",
  "addons[].repository.user": "0.2",
  "addons[].sha256": "0.2",
  "addons[].timeout": "0.2",
  "addons[].valuesFrom": "0.2.2",
  "backup.s3.addressingStyle": "0.2",
  "cluster.kubeletDirectory": "0.2",
  "backup.volumes": "0.2",
  "backup.volumes.beforeChange": "0.2.2",
  "backup.volumes.enabled": "0.3",
  "backup.volumes.exclude": "0.2.1",
  "backup.volumes.excludeFiles": "0.2.1",
  "backup.volumes.overrides": "0.2.1",
  "dns.useDhcpDomains": "0.2.2",
  firewall: "0.2",
  "firewall.enabled": "0.3",
  "install.encrypt": "0.2",
  "k0s.certificateRenewal": "0.2",
  "kubernetes.audit": "0.2.2",
  "kubernetes.encryptSecrets": "0.2.2",
  "kubernetes.podSecurity": "0.2.2",
  "links[].bond.lacpRate": "0.2",
  "links[].bond.transmitHashPolicy": "0.2",
  "node.addresses": "0.2",
  "links[].bridge": "0.2",
  "links[].dhcpMetric": "0.2",
  "links[].disableEEE": "0.2.1",
  "links[].disableOffloads": "0.2.1",
  "links[].macAddress": "0.2",
  "manifests[].files[].contentFrom": "0.2.2",
  "node.kernelArgs": "0.2",
  "node.kubelet.podPidsLimit": "0.2.2",
  "node.kubelet.seccompDefault": "0.2.2",
  "node.lvmVolumeGroups": "0.2",
  "node.modules[].name": "0.2",
  "node.modules[].options": "0.2",
  "upgrades.maxDownloadRate": "0.2",
  ups: "0.2",
  volumes: "0.2",
  "wireguard[].hub": "0.2",
};

const findIntroducingRelease = (pattern: string): string =>
  Object.entries(ADDED_FIELDS).findLast(
    ([added]) => pattern === added || pattern.startsWith(`${added}.`) || pattern.startsWith(`${added}[]`),
  )?.[1] ?? FIRST_RELEASE;

/** Returns the documentation of every document field, as shown in docs/reference. */
export const explainAllFields = (): readonly FieldDocumentation[] =>
  DOCUMENT_FIELDS.map((field) => documentField(field, DOCUMENT_FIELDS));

/** Returns the documentation of a cluster file's own fields, without the document fields in its blocks. */
export function explainClusterFileFields(): readonly FieldDocumentation[] {
  const fields = listSchemaFields(clusterFileOutlineSchema).map((field) => ({
    ...getFieldMeta(field.schema),
    ...field,
    shape: field.shape.kind === "record" ? ({ kind: "map", fields: {} } as const) : field.shape,
    class: undefined,
  }));
  return fields.map((field) => ({ ...documentField(field, fields), since: CLUSTER_FILE_RELEASE }));
}

/** Matches the start of a path into a block of a cluster file, where the fields are those of a document. */
const BLOCK_PREFIX = /^(?:all|controllers|workers|machines\.document)\./;

/**
 * Looks up a field's documentation by a path such as `wireguard.peers.endpoint`; brackets and their contents are
 * ignored. For an unknown path, returns the closest matches.
 */
export function explainField(field: string): FieldDocumentation | { readonly near: readonly string[] } {
  const plain = (pattern: string): string => pattern.replace(/\[[^\]]*\]/g, "");
  const wanted = plain(field.replace(/^corium\./, "")).replace(BLOCK_PREFIX, "");
  const [documentFields, clusterFields] = [explainAllFields(), explainClusterFileFields()];
  const candidates = BLOCK_PREFIX.test(plain(field)) ? documentFields : [...documentFields, ...clusterFields];
  const found = candidates.find(({ pattern }) => plain(pattern) === wanted);
  if (found !== undefined) return found;
  const all = /^(?:machines?|mesh|hub)\b/.test(wanted) ? clusterFields : documentFields;
  const last = (pattern: string): string => plain(pattern).split(".").at(-1) ?? "";
  const endingIn = (name: string | undefined): readonly string[] =>
    all.map(({ pattern }) => pattern).filter((pattern) => last(pattern) === name);
  const near = findClosestWord(
    wanted,
    all.map(({ pattern }) => plain(pattern)),
  );
  const lists = [
    endingIn(last(wanted)),
    near === undefined ? [] : [near],
    endingIn(findClosestWord(last(wanted), [...new Set(all.map(({ pattern }) => last(pattern)))])),
  ];
  return { near: lists.find((list) => list.length > 0) ?? [] };
}

function documentField(field: DocumentField, fields: readonly DocumentField[]): FieldDocumentation {
  const prefix = `${field.pattern}${field.shape.kind === "list" ? "[]" : ""}.`;
  const childFields = fields.filter(
    ({ pattern }) => pattern.startsWith(prefix) && !pattern.slice(prefix.length).includes("."),
  );
  return {
    pattern: field.pattern,
    kind: describeKind(field.shape),
    description: field.description ?? "",
    isRequired: field.isRequired,
    ...(field.default === undefined ? {} : { default: field.default }),
    ...(field.rule === undefined ? {} : { rule: field.rule }),
    examples: field.examples ?? [],
    since: findIntroducingRelease(field.pattern),
    isSecret: field.hidden === "always",
    fields: childFields.map(({ pattern, isRequired, ...meta }) => ({
      name: pattern.slice(prefix.length),
      isRequired,
      description: meta.description ?? "",
    })),
    class: field.class,
  };
}

/** These words are the released values of `kind` in `corium explain --output json`. */
function describeKind(shape: SchemaShape): string {
  switch (shape.kind) {
    case "map":
      return "map";
    case "record":
      return shape.isFree ? "map of anything" : "map of text";
    case "list":
      return `list of ${describeKind(getSchemaShape(shape.item))}`;
    case "choice":
      return shape.options.map((option) => describeKind(getSchemaShape(option))).join(" or ");
    case "enum":
      return shape.values.join(", ");
    case "number":
      return "whole number";
    case "text":
    case "boolean":
    case "anything":
      return shape.kind;
    default:
      return shape satisfies never;
  }
}
