import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { renderUpsConfig } from "./render-ups.ts";

test("upsmon is told to ignore the status OFF", () => {
  const text = "role: single\nups: { server: nas, user: mon, password: hunter22 }\n";
  const { document } = parseDocument(text, { file: "node.yaml", nowMs: 0 });
  expect(document && renderUpsConfig(document)[0]?.content).toContain("\nOFFDURATION -1\n");
});
