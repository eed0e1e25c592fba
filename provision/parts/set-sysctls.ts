/** Kernel parameters on a running node. The kernel knows no defaults, so what each one was is noted before it is first set. */
import { withTwin } from "../../config/schema/sysctls.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Notice, NoticeContext } from "../../lib/core/notice.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { parseSysctls, sysctlPath } from "./sysctls.ts";
import { writeKernelValue } from "../../lib/files/write.ts";

/** Kept: after a reboot the document's values are set before anybody could look. */
const ORIGINALS = "/etc/corium/sysctls-before";

/** Only a new document is refused. An undo, or a release with another kernel, goes on with the other parameters. */
const isStrict = ({ reason }: NoticeContext): boolean => reason === "apply" || reason === "first-boot";

const unknownParameter = (name: string, cause: AppError): Result<never, AppError> =>
  fail("sysctl", `node.sysctls: this kernel has no parameter '${name}' that can be read`, {
    cause,
    hint: "check its spelling; that of a module or an interface exists only while they do",
  });

export const sysctlsNotice: Notice = {
  async check([file], host) {
    const known = parseSysctls(file?.old);
    for (const name of [...parseSysctls(file?.next).keys()].filter((each) => !known.has(each))) {
      const now = await host.files.readText(sysctlPath(name));
      if (!now.ok) return unknownParameter(name, now.error);
    }
    return ok(undefined);
  },
  async before([file], context) {
    const { host } = context;
    const originals = await readOriginals(host);
    if (!originals.ok) return originals;
    for (const name of [...parseSysctls(file?.next).keys()].flatMap(withTwin)) {
      if (originals.value.has(name)) continue;
      const now = await host.files.readText(sysctlPath(name));
      if (now.ok) originals.value.set(name, now.value.trim());
      else if (isStrict(context)) return unknownParameter(name, now.error);
    }
    return writeOriginals(host, [...originals.value]);
  },
  async after([file], context) {
    const { host, warn } = context;
    const originals = await readOriginals(host);
    if (!originals.ok) return originals;
    const wanted = parseSysctls(file?.next);
    const isWanted = ([name]: readonly [string, string]): boolean => withTwin(name).some((one) => wanted.has(one));
    for (const [name, value] of [...originals.value].filter((entry) => !isWanted(entry))) {
      if (value === "0" && withTwin(name).length > 1) continue;
      const back = await set(host, name, value);
      if (!back.ok) warn(`${back.error.message}; it stays as it is until the next boot`);
    }
    for (const [name, value] of wanted) {
      const done = await set(host, name, value);
      if (!done.ok && isStrict(context)) return done;
      if (!done.ok) warn(done.error.message);
    }
    return writeOriginals(host, [...originals.value].filter(isWanted));
  },
};

async function readOriginals({ files }: Host): Promise<Result<Map<string, string>, AppError>> {
  const text = await files.readText(ORIGINALS);
  if (text.ok) return ok(new Map(parseSysctls(text.value)));
  return text.error.code === "ENOENT" ? ok(new Map()) : text;
}

function writeOriginals(
  { files }: Host,
  values: readonly (readonly [string, string])[],
): Promise<Result<void, AppError>> {
  const text = values.map(([name, value]) => `${name} = ${value}\n`).join("");
  return text === "" ? files.remove(ORIGINALS) : files.write(ORIGINALS, text, { mode: 0o600 });
}

async function set(host: Host, name: string, value: string): Promise<Result<void, AppError>> {
  const now = await host.files.readText(sysctlPath(name));
  if (now.ok && now.value.trim() === value) return ok(undefined);
  const written = await writeKernelValue(host, sysctlPath(name), `${value}\n`);
  if (!written.ok) {
    return fail("sysctl", `node.sysctls: the kernel does not take '${value}' for ${name}`, {
      details: [written.error],
      hint: "its range is in the kernel's admin guide; some parameters are read-only",
    });
  }
  // The kernel reads as many numbers as the parameter has, and says nothing of the rest.
  const taken = await host.files.readText(sysctlPath(name));
  if (!taken.ok || wordsOf(taken.value).length >= wordsOf(value).length) return ok(undefined);
  const part = wordsOf(taken.value).join(" ");
  return fail("sysctl", `node.sysctls: of '${value}' for ${name} the kernel takes only '${part}'`, {
    hint: "leave the rest out",
  });
}

const wordsOf = (value: string): readonly string[] => value.trim().split(/\s+/);
