/** `bun test/openapi/generate.ts [--check]`: makes api/openapi.json, or says whether it is what would be made. */
import { join } from "node:path";
import { DESCRIBED, openApi } from "./page.ts";
import { wireTypes } from "./types.ts";

const path = join(import.meta.dir, "../../api/openapi.json");
const made = JSON.stringify(openApi(DESCRIBED, wireTypes()));

// On one line it comes back with as much on each line as fits.
const formatted = Bun.spawnSync([process.execPath, "fmt", `--stdin-filepath=${path}`], {
  cwd: join(path, "../.."),
  stdin: Buffer.from(made),
  stderr: "inherit",
});
if (!formatted.success) throw new Error("bun fmt did not take the page");

if (process.argv[2] !== "--check") await Bun.write(path, formatted.stdout);
else if ((await Bun.file(path).text()) !== formatted.stdout.toString()) {
  process.stderr.write("api/openapi.json is out of date: run ./dev generate\n");
  process.exitCode = 1;
}
