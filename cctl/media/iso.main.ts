/** Entry point of `cctl iso customize`, which runs xorriso from the operator's PATH. */
import { createRealExec } from "../../lib/host/exec.ts";
import type { CctlCommand } from "../cli/context.ts";
import { customizeIso } from "./customize-iso.ts";

export const runIsoCustomize: CctlCommand["run"] = (context, args) => {
  const path = context.io.env["PATH"];
  return customizeIso({ ...context, exec: createRealExec(path === undefined ? {} : { path }) }, args);
};
