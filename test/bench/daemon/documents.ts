/** Provides the document that the benchmark node runs, and the largest documents that a node accepts. */
import { MAX_DOCUMENT_BODY_BYTES } from "../../../supervisor/server/route.ts";

const HEAD = `role: single
cluster: { name: shop }
api: { allowFrom: [127.0.0.0/8] }
addons:
  - name: shop
    chart: oci://registry.example.net/charts/shop
    version: 1.0.0
    namespace: shop
    values:
`;

const setting = (at: number): string =>
  `      service${at}:\n        image: registry.example.net/shop/service${at}:1.0\n        replicas: 2\n        enabled: true\n`;

const times = (count: number, make: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => make(at)).join("");

/** A typical document of about 200 lines. */
export const TYPICAL_DOCUMENT = HEAD + times(48, setting);

/** Builds a document with as many repeated entries as fit in a request body. */
function largest(head: string, make: (at: number) => string): string {
  const availableBytes = MAX_DOCUMENT_BODY_BYTES - JSON.stringify({ document: head }).length;
  return head + times(Math.floor(availableBytes / (JSON.stringify(make(9_999)).length - 2)), make);
}

const configMap = (at: number): string =>
  `---\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: page${at}\n  namespace: shop\ndata:\n${times(20, (line) => `  line${line}: ${"some words ".repeat(5)}\n`)}`;

export const LARGEST_DOCUMENTS: Readonly<Record<string, string>> = {
  manifests: largest(
    `${TYPICAL_DOCUMENT}manifests:\n  - name: pages\n    files:\n      - name: pages.yaml\n        content: |\n`,
    (at) => configMap(at).replace(/^(?=.)/gm, " ".repeat(10)),
  ),
  "add-on values": largest(HEAD, setting),
};
