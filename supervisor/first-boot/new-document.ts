/** Notices a document that arrives while the installer or the first boot waits. */
import type { BootstrapServices } from "./bootstrap-services.ts";
import { readInputFile } from "./input-files.ts";

type NewDocumentCheck = () => Promise<boolean>;

/** The other sources are searched only after the API's file has changed, because a server may respond only once. */
export function createNewDocumentCheck(
  { host, paths, findDocument }: BootstrapServices,
  sha256: string,
): NewDocumentCheck {
  let lastText: string | undefined;
  let isNew = false;
  return async () => {
    const text = await readInputFile(host, paths.config);
    if (isNew || text === undefined || text === lastText) return isNew;
    lastText = text;
    const source = await findDocument();
    isNew = source.kind !== "found" || source.sha256 !== sha256;
    return isNew;
  };
}

export async function endWait(
  { reporter }: BootstrapServices,
  hasNewDocument: NewDocumentCheck,
): Promise<"ready" | "new-document"> {
  // The API accepts no document in this state, so the check below sees the last one.
  reporter.emit({ state: "running", message: "inspecting the machine" });
  await reporter.flush();
  return (await hasNewDocument()) ? "new-document" : "ready";
}
