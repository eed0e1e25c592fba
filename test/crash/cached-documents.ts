import { afterAll, beforeAll, spyOn } from "bun:test";
import * as load from "../../config/load.ts";

/** Makes the calling test file parse each document once, because a sweep would parse it at every crash point. */
export function cacheParsedDocuments(): void {
  const { parseDocument } = load;
  const parsed = new Map<string, load.ParsedDocument>();
  beforeAll(() => {
    spyOn(load, "parseDocument").mockImplementation((...args) =>
      parsed.getOrInsertComputed(JSON.stringify(args), () => parseDocument(...args)),
    );
  });
  afterAll(() => spyOn(load, "parseDocument").mockRestore());
}
