import { expect, test } from "bun:test";
import { parseProposedDocument } from "../../diff/proposal.ts";
import { SAMPLE_WIREGUARD_KEY } from "../../test/support/rule-cases.ts";
import { parseClusterFile } from "../cluster/load.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const nowMs = Date.UTC(2027, 0, 1);
const parse = (text: string, at = nowMs) => parseDocument(text, { nowMs: at });
const listErrors = ({ findings }: Pick<ReturnType<typeof parse>, "findings">): readonly string[] =>
  findings.flatMap(({ severity, code, path }) => (severity === "error" ? `${code} ${path}` : []));

const vault = (mountPoint: string): string => `luks: [{ name: v, device: { serial: A }, mountPoint: ${mountPoint} }]`;
const MIRROR = "raid: [{ name: m, level: 1, devices: [{ serial: A }, { serial: B }], mountPoint: /srv/m }]";
const TUNNEL = `wireguard: [{ name: wg0, address: 10.9.0.1/24, listenPort: 51820, generateKey: true, peers: [{ publicKey: "${SAMPLE_WIREGUARD_KEY}", allowedIPs: [10.8.0.0/24] }] }]`;
const upload = (url: string): string => `logs: { upload: "${url}" }`;

test.each([
  [`volumes: {}\n${vault("/srv/vault")}`, "missing volumes.path"],
  [`volumes: {}\n${MIRROR}`, "missing volumes.path"],
  [upload("http://192.0.2.9:19532"), "value logs.upload"],
  [upload("HTTP://logs.example.net"), "value logs.upload"],
  [`${upload("http://10.7.0.9")}\n${TUNNEL}`, "value logs.upload"],
])("refuses only a new document with %s", (block, error) => {
  const text = `role: single\n${block}\n`;
  expect(listErrors(parse(text))).toEqual([error]);
  const { document: running } = parse(text, NOW_MS_FOR_APPLIED_DOCUMENT);
  if (running === undefined) throw new Error("a node could not read the document that it runs");
  expect(
    listErrors(parseProposedDocument(parse, `${text}time: { servers: [192.0.2.1] }\n`, { running, nowMs })),
  ).toEqual([]);
});

test.each([
  `role: single\nvolumes: { path: /var/lib/volumes }\n${MIRROR}`,
  `role: single\nvolumes: {}\n${vault("/var/lib/volumes")}`,
  "role: single\nvolumes: {}\ndisks: [{ name: d, device: { serial: A }, mountPoint: /srv/d }]",
  `role: controller\nvolumes: {}\n${MIRROR}`,
  `role: single\n${MIRROR}`,
  ...[
    "https://192.0.2.9",
    "http://127.0.0.1:19532",
    "http://[::1]:19532",
    "http://localhost",
    "http://10.9.0.7",
    "http://10.8.0.7",
  ].map((url) => `role: single\n${upload(url)}\n${TUNNEL}`),
])("accepts %s", (text) => {
  expect(listErrors(parse(text))).toEqual([]);
});

test.each([
  ["http://10.9.0.7", []],
  ["http://10.7.0.7", ["value all.logs.upload"]],
])("a cluster file with a mesh and the collector %s has the errors %j", (url, errors) => {
  const machines = "machines: [{ name: c1, role: controller+worker, address: 192.0.2.11 }]";
  const text = `all: { cluster: { name: shop }, ${upload(url)} }\nmesh: { network: 10.9.0.0/24 }\n${machines}\n`;
  expect(listErrors(parseClusterFile(text, { nowMs }))).toEqual(errors);
});
