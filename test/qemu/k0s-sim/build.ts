/**
 * `bun test/qemu/k0s-sim/build.ts OUTDIR` builds the simulator as usr/bin/k0s and usr/lib/k0s-sim/k0s.js under OUTDIR.
 * It includes bytecode because a node runs k0s constantly, and parsing would take most of an emulated VM's time.
 */
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The launcher uses corium as the runtime on a node, which saves 100 MB in the image, and bun elsewhere. */
const LAUNCHER = `#!/bin/sh
# k0s-sim: a stand-in for k0s in tests, this is not Kubernetes.
# No settings file of the working folder is obeyed.
K0S_SIM_EXE=$(readlink -f "$0")
export K0S_SIM_EXE
script=$(dirname "$K0S_SIM_EXE")/../lib/k0s-sim/k0s.js
if [ -x /usr/bin/corium ] && [ -z "$K0S_SIM_BUN" ]; then
  # Interpreted, which is quicker in an emulator.
  export BUN_JSC_useBaselineJIT=0
  BUN_BE_BUN=1 exec /usr/bin/corium --config=/dev/null run --no-install --no-env-file "$script" "$@"
fi
exec "\${K0S_SIM_BUN:-bun}" --config=/dev/null run --no-install --no-env-file "$script" "$@"
`;

/** The simulator keeps its objects in SQLite even where k0s would use etcd, so the real etcdctl can't read its snapshots. */
const ETCDCTL = `#!/bin/sh
# k0s-sim: a simulator of "etcdctl snapshot status" and "etcdctl snapshot restore", for tests.
set -e
[ "$2" != status ] || exec sqlite3 "$3" "SELECT json_object('revision', value) FROM revision"
database=\${4#--data-dir=}/member/snap/db
install -D "$3" "$database"
sqlite3 "$database" "UPDATE revision SET value = value + \${5#--bump-revision=}"
`;

export async function buildK0sSimulator(directory: string): Promise<void> {
  const result = await Bun.build({
    entrypoints: [join(import.meta.dir, "main.ts")],
    outdir: join(directory, "usr/lib/k0s-sim"),
    naming: "k0s.[ext]",
    target: "bun",
    format: "cjs",
    bytecode: true,
    minify: { whitespace: true, syntax: true, identifiers: false },
  });
  if (!result.success) throw new Error(`bundling failed: ${result.logs.map((log) => log.message).join("\n")}`);
  mkdirSync(join(directory, "usr/bin"), { recursive: true });
  for (const [name, script] of Object.entries({ k0s: LAUNCHER, etcdctl: ETCDCTL })) {
    writeFileSync(join(directory, "usr/bin", name), script);
    chmodSync(join(directory, "usr/bin", name), 0o755);
  }
}

if (import.meta.main) {
  const directory = process.argv[2];
  if (directory === undefined) {
    process.stderr.write("usage: bun test/qemu/k0s-sim/build.ts OUTDIR\n");
    process.exit(2);
  }
  await buildK0sSimulator(directory);
}
