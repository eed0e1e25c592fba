/** `bun test/openapi/generate.ts [--check]` writes api/openapi.json, or checks that it is up to date. */
import { join } from "node:path";
import { DOCUMENTED_ROUTES, buildOpenApiDocument } from "./openapi-document.ts";
import { generateApiJsonSchemas } from "./types.ts";

const path = join(import.meta.dir, "../../api/openapi.json");
const generated = JSON.stringify(buildOpenApiDocument(DOCUMENTED_ROUTES, generateApiJsonSchemas()));

// Given single-line input, the formatter fits as much on each line as it can.
const formatted = Bun.spawnSync([process.execPath, "fmt", `--stdin-filepath=${path}`], {
  cwd: join(path, "../.."),
  stdin: Buffer.from(generated),
  stderr: "inherit",
});
if (!formatted.success) throw new Error("bun fmt did not take the page");

if (process.argv[2] !== "--check") await Bun.write(path, formatted.stdout);
else if ((await Bun.file(path).text()) !== formatted.stdout.toString()) {
  process.stderr.write("api/openapi.json is out of date: run ./dev generate\n");
  process.exitCode = 1;
}
