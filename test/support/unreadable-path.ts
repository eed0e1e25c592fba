import { fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";

/** Makes every read of one file or directory of a fake host fail with an I/O error. Writes still succeed. */
export function makePathUnreadable({ files }: Pick<Host, "files">, unreadable: string): void {
  for (const method of ["read", "readText", "stat", "list"] as const) {
    const original = files[method].bind(files) as (path: string, options?: object) => unknown;
    const read = async (path: string, options?: object) =>
      path === unreadable ? fail("EIO", `${path}: I/O error`) : original(path, options);
    Object.assign(files, { [method]: read });
  }
}
