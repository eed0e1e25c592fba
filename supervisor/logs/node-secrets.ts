/** Every secret that this node knows of, gathered so that it can be kept out of what the node shows. */
import { readRecords } from "../../apply/undo/undo.ts";
import { parseCmdline } from "../../config/cmdline.ts";
import { MAX_SECRET_BYTES, SECRETS_FOLDER } from "../../config/secret-files.ts";
import { readJoinToken } from "../../config/token.ts";
import { K0S_CONFIG, K0S_JOIN_TOKEN } from "../../k0s/paths.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { SECRET_LIKE } from "../../lib/core/secret.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { KEY_FOLDER } from "../../luks/argv.ts";
import { hostsFile, PROXY_FILE, REGISTRIES_FOLDER, storedPassword } from "../../provision/outbound/passwords.ts";
import type { State } from "../../state/open.ts";
import { isSqliteError } from "../../state/sqlite.ts";
import { keyFolder } from "../../wireguard/render.ts";
import { withDeadline } from "../node/deadline.ts";
import { type DocumentSecrets, documentSecrets, secretsOfUrl } from "./document-secrets.ts";
import { type Mask, maskOf } from "./mask.ts";

export interface SecretPorts {
  readonly host: Host;
  readonly paths: Paths;
  readonly state: Pick<State, "documents">;
}

/** A document may name a file on a disk that hangs. The node's own files are waited for, or a busy node would show what they hold. */
const FILE_MS = 2_000;
const DOCUMENT_BYTES = 4 * 1024 * 1024;

/**
 * Each call looks anew; documents are parsed once, and a secret that was seen stays masked when it is replaced.
 * `isWary`: also all that only may be a secret, which costs a log some of its words.
 */
export function secretMasker(ports: SecretPorts, { isWary = false } = {}): () => Promise<Mask> {
  const parsed = new Map<string, DocumentSecrets>();
  const known = new Set<string>();
  const readNamed = namedReader(ports);
  let mask: Mask | undefined;
  return async () => {
    const documents = (await documentTexts(ports)).map((text) => {
      const sha256 = sha256Of(text);
      const found = parsed.get(sha256) ?? documentSecrets(text);
      parsed.set(sha256, found);
      return found;
    });
    const found = [
      ...documents.flatMap(({ secrets, doubtful }) => (isWary ? [...secrets, ...doubtful] : secrets)),
      ...(await inFiles(ports, new Set(documents.flatMap(({ files }) => files)), readNamed)),
      ...(await inRendered(ports)),
      ...(await ofBoot(ports, isWary)),
    ];
    const before = known.size;
    for (const secret of found) known.add(secret);
    if (mask === undefined || known.size > before) mask = maskOf([...known].flatMap(withBearer));
    return mask;
  };
}

/** A join token is known to the cluster by what is inside. */
function withBearer(secret: string): readonly string[] {
  const bearer = secret.startsWith("H4sI") ? readJoinToken(secret)?.bearer.reveal() : undefined;
  return bearer === undefined ? [secret] : [secret, secret.replace(/\s+/g, ""), bearer.slice(bearer.indexOf(".") + 1)];
}

async function bytesOf({ host }: SecretPorts, path: string, maxBytes: number): Promise<Buffer> {
  const read = await host.files.read(path, { maxBytes });
  return Buffer.from(read.ok ? read.value : []);
}

type ReadNamed = (path: string) => Promise<Buffer>;

/** A read that hangs keeps one of the threads that all files share, so no second one is begun beside it. */
function namedReader(ports: SecretPorts): ReadNamed {
  const underWay = new Map<string, Promise<Buffer>>();
  const begin = (path: string) => bytesOf(ports, path, MAX_SECRET_BYTES).finally(() => underWay.delete(path));
  return (path) => withDeadline(underWay.getOrInsertComputed(path, begin), FILE_MS, Buffer.alloc(0));
}

const textOf = async (ports: SecretPorts, path: string): Promise<string> =>
  (await bytesOf(ports, path, DOCUMENT_BYTES)).toString();

async function namesIn({ host }: SecretPorts, folder: string): Promise<readonly string[]> {
  const names = await host.files.list(folder);
  return names.ok ? names.value : [];
}

/** The earlier ones too, since the journal is older than the last apply, and one that waits to be confirmed. */
async function documentTexts(ports: SecretPorts): Promise<readonly string[]> {
  const { host, paths } = ports;
  const records = await readRecords(host, paths.stateDir);
  const own = [
    ...(await Promise.all([paths.config, paths.bakedConfig].map((path) => textOf(ports, path)))),
    ...(records.ok ? records.value : []).flatMap(({ awaited }) => (awaited === undefined ? [] : [awaited.text])),
  ];
  try {
    return [...own, ...ports.state.documents.list().map(({ text }) => text)];
  } catch (thrown) {
    if (isSqliteError(thrown)) return own;
    throw thrown;
  }
}

/** Files that are nothing but a secret. One that is no text can be printed only as base64 or in hex. */
async function inFiles(
  ports: SecretPorts,
  named: ReadonlySet<string>,
  readNamed: ReadNamed,
): Promise<readonly string[]> {
  const own = new Set([K0S_JOIN_TOKEN]);
  for (const folder of [SECRETS_FOLDER, keyFolder.path, KEY_FOLDER]) {
    for (const name of await namesIn(ports, folder)) own.add(`${folder}/${name}`);
  }
  const contents = await Promise.all(
    [...own.union(named)].map((path) => (own.has(path) ? bytesOf(ports, path, MAX_SECRET_BYTES) : readNamed(path))),
  );
  return contents.flatMap((bytes) =>
    bytes.toString().includes("\ufffd") ? [bytes.toString("base64"), bytes.toString("hex")] : [bytes.toString()],
  );
}

/** What came from a URL is nowhere else on the node. */
async function inRendered(ports: SecretPorts): Promise<readonly string[]> {
  const logins = [PROXY_FILE, ...(await namesIn(ports, REGISTRIES_FOLDER)).map(hostsFile)];
  const passwords = await Promise.all(logins.map(async (path) => storedPassword(path, await textOf(ports, path))));
  const vrrp = parseJson(/\bauthPass: (".*")/.exec(await textOf(ports, K0S_CONFIG))?.[1] ?? "");
  return [...passwords, vrrp].filter((secret) => typeof secret === "string");
}

/** The claim code, and what the kernel's command line has. */
async function ofBoot(ports: SecretPorts, isWary: boolean): Promise<readonly string[]> {
  const enrolment = (parseJson(await textOf(ports, ports.paths.enrolment)) ?? {}) as Record<string, unknown>;
  const codes = [enrolment["code"], enrolment["hiddenCode"]]
    .filter((code) => typeof code === "string")
    .map((code) => code.replace("-", ""))
    .flatMap((code) => [code, `${code.slice(0, 4)}-${code.slice(4)}`]);
  const given = parseCmdline(await textOf(ports, "/proc/cmdline")).flatMap(({ name, value = "" }) => [
    ...(SECRET_LIKE.test(name) ? [value] : secretsOfUrl(value)),
    ...(isWary && name === "corium.config" ? [URL.parse(value)?.pathname ?? ""] : []),
  ]);
  return [...codes, ...given];
}
