/** Generates secrets that can be recognized in any output, even if truncated, escaped or split across lines. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";

/** Returns a random integer from 0 to `max`, inclusive. */
export type DrawRandomInt = (max: number) => number;

export const pickRandom = <T>(draw: DrawRandomInt, list: readonly T[]): T => list[draw(list.length - 1)] as T;

/** Secrets are built from these characters, because nothing else in a document or message has six of them in a row. */
const MARKS = "QXZJ7395";
const mark = (draw: DrawRandomInt, length: number): string => {
  const text = Array.from({ length: length - 1 }, () => pickRandom(draw, [...MARKS])).join("");
  // Start with a digit, so that no secret looks like a plain word.
  return `7${text}`;
};

export const TEST_CA_PEM = readFileSync(join(import.meta.dir, "testdata/authority.pem"), "utf8");

const kubeconfig = (user: string): string =>
  JSON.stringify({
    clusters: [
      {
        cluster: {
          server: "https://192.0.2.10:6443",
          "certificate-authority-data": Buffer.from(TEST_CA_PEM).toString("base64"),
        },
      },
    ],
    contexts: [{ name: "k0s", context: { user } }],
    "current-context": "k0s",
    users: [{ name: user, user: { token: "zzqq77.zzqq77xxjj995533" } }],
  });
const tokenFor = (user: string): string => gzipSync(kubeconfig(user)).toString("base64");

export const TEST_WORKER_JOIN_TOKEN = tokenFor("kubelet-bootstrap");
export const TEST_CONTROLLER_JOIN_TOKEN = tokenFor("controller-bootstrap");

/** Generates a VRRP password of up to eight characters. */
export const generateVrrpPassword = (draw: DrawRandomInt): string => mark(draw, 6 + draw(2));

/** Generates the base64 of 32 bytes. The last character is fixed because it holds only four bits. */
export const generateWireguardKey = (draw: DrawRandomInt): string => `${mark(draw, 42)}Q=`;

/** Generates a passphrase with characters that need quoting or escaping in various formats. */
export function generatePassphrase(draw: DrawRandomInt): string {
  const specials = ["", "", '"', "\\", " ", "\n", "é", "'", ": ", "#", "\u2028", "$", "%", "{", "\t", "😀"];
  return Array.from({ length: 2 + draw(6) }, () => `${mark(draw, 3)}${pickRandom(draw, specials)}`).join("");
}

const WINDOW = 6;

/** Removes escapes, quotes, backslashes and whitespace, any of which may separate the parts of a secret in output. */
function stripEscapes(text: string): string {
  return text
    .replace(/\\+u([0-9a-f]{4})/gi, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)))
    .replace(/\\[nrtbf]|[\\"'\s\u2028]/g, "");
}

/** Returns the first fragment of a secret that appears in the output, ignoring fragments that `isPublic` allows. */
export function findLeakedSecretFragment(
  output: string,
  secrets: readonly string[],
  isPublic: (part: string, secret: string) => boolean = () => false,
): string | undefined {
  if (secrets.length === 0) return undefined;
  const text = stripEscapes(output);
  for (const secret of secrets) {
    // Skip the gzip header, which also appears in the examples of `corium explain`.
    const bare = stripEscapes(secret).replace(/^H4sIA+/, "");
    for (let at = 0; at + WINDOW <= bare.length; at++) {
      const part = bare.slice(at, at + WINDOW);
      if (text.includes(part) && !isPublic(part, secret)) return part;
    }
  }
  return undefined;
}
