/** Validates a cluster file, giving each machine's document every check that needs no node. */
import { parseClusterFile, type ParsedClusterFile } from "../config/cluster/load.ts";
import { checkDocumentOffline } from "./check-document.ts";

export const checkClusterFileOffline = (
  text: string,
  options: { readonly file: string; readonly nowMs: number; readonly defersErrors?: boolean },
): ParsedClusterFile =>
  parseClusterFile(text, options, (document, nowMs) => checkDocumentOffline(document, { ...options, nowMs }));
