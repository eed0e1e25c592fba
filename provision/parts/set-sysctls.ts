/**
 * Sets kernel parameters on a running node. The kernel does not remember defaults, so each original value is saved
 * before the parameter is first set.
 */
import { defaultInterfaceSysctlOf, listCoupledSysctls } from "../../config/schema/sysctls.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { FileChangeHooks, FileChangeContext } from "../../lib/core/change-hooks.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { parseSysctls, sysctlPath } from "../../render/sysctls.ts";
import { writeKernelValue } from "../../lib/files/write.ts";

/**
 * This file survives reboots, because at boot the document's values are set before the originals could be read again.
 */
const ORIGINAL_VALUES_FILE = "/etc/corium/sysctls-before";

/**
 * Only a new document is refused on an error. An undo, or a release with another kernel, continues with the remaining
 * parameters.
 */
const isStrict = ({ reason }: FileChangeContext): boolean => reason === "apply" || reason === "first-boot";

const unknownParameter = (name: string, cause: AppError): Result<never, AppError> =>
  fail("sysctl", `node.sysctls: kernel parameter '${name}' does not exist or cannot be read`, {
    cause,
    hint: "check the spelling; a parameter of a module or interface exists only while that module is loaded or that interface exists",
  });

export const sysctlChangeHooks: FileChangeHooks = {
  async check([file], host) {
    const known = parseSysctls(file?.old);
    for (const name of [...parseSysctls(file?.next).keys()].filter((each) => !known.has(each))) {
      const current = await host.files.readText(sysctlPath(name));
      if (!current.ok) return unknownParameter(name, current.error);
    }
    return ok(undefined);
  },
  async before([file], context) {
    const { host } = context;
    const originals = await readOriginals(host);
    if (!originals.ok) return originals;
    for (const name of [...parseSysctls(file?.next).keys()].flatMap(listCoupledSysctls)) {
      if (originals.value.has(name)) continue;
      const own = await host.files.readText(sysctlPath(name));
      // A bond or VLAN that the same change creates does not exist yet.
      const current = own.ok ? own : await host.files.readText(sysctlPath(defaultInterfaceSysctlOf(name)));
      if (current.ok) originals.value.set(name, current.value.trim());
      else if (isStrict(context)) return unknownParameter(name, current.error);
    }
    return writeOriginals(host, [...originals.value]);
  },
  async after([file], context) {
    const { host, warn } = context;
    const originals = await readOriginals(host);
    if (!originals.ok) return originals;
    const wanted = parseSysctls(file?.next);
    const isWanted = ([name]: readonly [string, string]): boolean =>
      listCoupledSysctls(name).some((one) => wanted.has(one));
    for (const [name, value] of [...originals.value].filter((entry) => !isWanted(entry))) {
      if (value === "0" && listCoupledSysctls(name).length > 1) continue;
      const restored = await setSysctl(host, name, value);
      // The parameters of a deleted interface are gone with it.
      if (!restored.ok && !(await isMissing(host, name)))
        warn(`${restored.error.message}; the parameter keeps its current value until the next boot`);
    }
    for (const [name, value] of wanted) {
      const result = await setSysctl(host, name, value);
      if (!result.ok && isStrict(context)) return result;
      if (!result.ok) warn(result.error.message);
    }
    return writeOriginals(host, [...originals.value].filter(isWanted));
  },
};

async function readOriginals({ files }: Host): Promise<Result<Map<string, string>, AppError>> {
  const text = await files.readText(ORIGINAL_VALUES_FILE);
  if (text.ok) return ok(new Map(parseSysctls(text.value)));
  return text.error.code === "ENOENT" ? ok(new Map()) : text;
}

function writeOriginals(
  { files }: Host,
  values: readonly (readonly [string, string])[],
): Promise<Result<void, AppError>> {
  const text = values.map(([name, value]) => `${name} = ${value}\n`).join("");
  return text === "" ? files.remove(ORIGINAL_VALUES_FILE) : files.write(ORIGINAL_VALUES_FILE, text, { mode: 0o600 });
}

async function isMissing({ files }: Host, name: string): Promise<boolean> {
  const found = await files.stat(sysctlPath(name));
  return found.ok && found.value === null;
}

async function setSysctl(host: Host, name: string, value: string): Promise<Result<void, AppError>> {
  const current = await host.files.readText(sysctlPath(name));
  if (current.ok && current.value.trim() === value) return ok(undefined);
  const written = await writeKernelValue(host, sysctlPath(name), `${value}\n`);
  if (!written.ok) {
    if (!current.ok) return unknownParameter(name, current.error);
    return fail("sysctl", `node.sysctls: the kernel rejected the value '${value}' for ${name}`, {
      details: [written.error],
      hint: "see the kernel's admin guide for valid values; some parameters are read-only",
    });
  }
  // The kernel reads only as many numbers as the parameter has, and silently ignores the rest.
  const accepted = await host.files.readText(sysctlPath(name));
  if (!accepted.ok || wordsOf(accepted.value).length >= wordsOf(value).length) return ok(undefined);
  const acceptedPart = wordsOf(accepted.value).join(" ");
  return fail(
    "sysctl",
    `node.sysctls: the kernel accepted only '${acceptedPart}' of the value '${value}' for ${name}`,
    {
      hint: "remove the extra values",
    },
  );
}

const wordsOf = (value: string): readonly string[] => value.trim().split(/\s+/);
