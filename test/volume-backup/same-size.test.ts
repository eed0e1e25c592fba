// budget: 300 s
// needs: root, restic
import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { seededBytes } from "../support/seed.ts";
import { createVolumeNode, removeTemporaryDisks } from "./node.ts";
import { restoreMachine } from "./restore.ts";

afterAll(removeTemporaryDisks);

const shell = (cwd: string, script: string): string => String(execFileSync("sh", ["-ec", script], { cwd }));

test("hard links and sparse files come back onto a disk that is smaller than their sizes", async () => {
  const old = createVolumeNode();
  old.write("db", seededBytes(16 * 1024 * 1024));
  shell(old.pathOf("db"), "for n in $(seq 15); do ln rows link$n; done; truncate -s 250M disk; echo end >>disk");
  expect(await old.run()).toBe("ok");

  const successor = createVolumeNode({}, old.disk);
  await restoreMachine(successor, "unknown", [old.pathOf("db")]);
  const describe = "find . -type f -printf '%p %n %s\\n' | sort; cksum rows disk";
  expect(shell(successor.pathOf("db"), describe)).toBe(shell(old.pathOf("db"), describe));
  expect(Number.parseInt(shell(successor.pathOf("db"), "du -sm"), 10)).toBeLessThan(32);
}, 240_000);
