/**
 * Image bundles for a fake host: small files that start like a tar, and fake programs that copy, hash and sync them.
 */
import { sha256Of } from "../../lib/core/sha256.ts";
import type { FakeProgram } from "./fake-host.ts";

export function sampleImageBundle(name: string, layers = `layers of ${name}`) {
  const content = `${"index.json".padEnd(257, "\0")}ustar${layers}`;
  const sha256 = sha256Of(content);
  return { name, content, sha256, path: `/var/lib/k0s/images/${name}-${sha256}.tar` };
}

const absent = { exitCode: 1, stderr: "No such file or directory\n" };

export const fakeImageBundlePrograms = {
  cp: ({ argv }, fake) => {
    const [from = "", to = ""] = argv.slice(-2);
    const content = fake.node(from)?.content;
    if (content !== undefined) fake.put(to, content);
    return content === undefined ? absent : "";
  },
  sha256sum: ({ argv: [, path = ""] }, fake) => {
    const content = fake.node(path)?.content;
    return content === undefined ? absent : `${sha256Of(content)}  ${path}\n`;
  },
  sync: (_, fake) => (fake.sync(), ""),
} satisfies Readonly<Record<string, FakeProgram>>;
