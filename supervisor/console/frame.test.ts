import { describe, expect, setDefaultTimeout, test } from "bun:test";
import * as fc from "fast-check";
import type { NodeAnswer } from "../../api/wire.ts";
import type { ConsoleView } from "./model.ts";
import {
  fillInLastNodeStatus,
  TERMINAL_COLUMNS,
  renderKeyHelpLine,
  renderMissedSteps,
  renderStatusLines,
  renderStatusScreen,
  TERMINAL_ROWS,
  wrapConsoleLine,
} from "./frame.ts";
import { renderSerialChanges, renderFullRepaint, renderChangedRows } from "./writer.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const fingerprint = "SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU";
const view = (changes: Partial<ConsoleView> = {}): ConsoleView => ({
  version: "0.1.0",
  hostname: "corium-01234567",
  addresses: [{ link: "eth0", address: "192.168.1.10/24" }],
  events: [],
  ...changes,
});
const node = (changes: Partial<NodeAnswer> = {}): NodeAnswer => ({
  hostname: "n1",
  machineID: "0",
  bootstrapped: true,
  phase: "in-service",
  role: "single",
  cluster: "shop",
  os: { name: "Corium", kernel: "6.12", booted: { version: "0.1.0" } },
  health: { verdict: "healthy", uptimeSeconds: 1, checks: [] },
  management: { claimedBy: "SHA256:x" },
  storage: { arrays: [], mounts: [] },
  overlay: [],
  config: { state: "in-sync", reasons: [] },
  ...changes,
});

describe("status screen", () => {
  test("calls an encrypted node healthy only once it is in service, and shows a failed check at any time", () => {
    const healthLines = (changes: Partial<NodeAnswer>) =>
      renderStatusLines(view({ isKeyRequired: true, node: node(changes) })).filter((line) =>
        line.startsWith("health:"),
      );
    expect(healthLines({})).toEqual(["health: healthy"]);
    for (const phase of ["live", "maintenance", "provisioning"] as const)
      expect(healthLines({ phase })).toEqual(["health: pending"]);
    const health = { verdict: "degraded", uptimeSeconds: 1, checks: [{ name: "bootstrap", ok: false }] } as const;
    expect(healthLines({ phase: "provisioning", health })).toEqual(["health: degraded (bootstrap)"]);
  });

  test("during a trial boot, shows the fallback release, the target, the newest failure and the current wait", () => {
    const release = (version: string) => ({ version, digest: "0123456789abcdef", k0sVersion: "v1.36.3+k0s.2" });
    const noUpgrade = { running: release("1.0.0"), failed: [], snapshots: [] };
    const failed = ["1.0.2", "1.0.1"].map((version) => ({ ...release(version), at: "TIME", reason: "k0s looped" }));
    const upgrade = { ...noUpgrade, failed, target: { ...release("1.1.0"), state: "trial" } } as const;
    const operation = { id: "op1", kind: "upgrade", message: "waiting for k0s to respond" };
    expect(renderStatusLines(view({ node: node({ upgrade, operation }) })).slice(5)).toEqual([
      "health: healthy",
      "waiting: k0s to respond",
      "fallback release: 1.0.0 (01234567), k0s v1.36.3+k0s.2",
      "target release: 1.1.0 (01234567), k0s v1.36.3+k0s.2, on trial",
      "failed release: 1.0.2 (01234567), TIME: k0s looped",
    ]);
    expect(renderStatusLines(view({ node: node({ upgrade: noUpgrade }) }))).toEqual(
      renderStatusLines(view({ node: node() })),
    );
  });

  test("after a failed trial, shows the running release and marks a truncated reason", () => {
    const running = { version: "1.0.0", digest: "0123456789abcdef", k0sVersion: "v1.36.3+k0s.2" };
    const failed = [{ ...running, version: "1.1.0", at: "TIME", reason: "x".repeat(200) }];
    expect(renderStatusLines(view({ node: node({ upgrade: { running, failed, snapshots: [] } }) })).slice(-2)).toEqual([
      "running release: 1.0.0 (01234567), k0s v1.36.3+k0s.2",
      `failed release: 1.1.0 (01234567), TIME: ${"x".repeat(117)}...`,
    ]);
  });

  test.each([{}, { isKeyRequired: true }])("shows the fingerprint of a claimed node, for cctl trust: %j", (more) => {
    expect(renderStatusLines(view({ node: node(), fingerprint, ...more }))).toContain(`fingerprint: ${fingerprint}`);
  });

  test("shows the claim code, the fingerprint and the enroll command on an unclaimed node", () => {
    const lines = renderStatusLines(view({ enrollment: { code: "ABCD-1234", fingerprint } }));
    expect(lines).toContain("claim code: ABCD-1234");
    expect(lines).toContain(`fingerprint: ${fingerprint}`);
    expect(lines).toContain(`claim with: cctl enroll 192.168.1.10 --code ABCD-1234 --fingerprint ${fingerprint}`);
  });

  test("lists why no document was found below the claim code, and fits both on a standard screen", () => {
    const searchResults = ["/etc/corium has no config.yaml", "/dev/sdb1 has no label: expected CORIUM or CIDATA"];
    const bootstrap = {
      state: "idle",
      kind: "install",
      message: "waiting to be claimed",
      looked: searchResults,
    } as const;
    const screen = renderStatusScreen(view({ enrollment: { code: "ABCD-1234", fingerprint }, bootstrap }));
    const code = screen.indexOf("claim code: ABCD-1234");
    expect(code).toBeGreaterThan(0);
    expect(searchResults.map((line) => screen.indexOf(`no document: ${line}`) > code)).toEqual([true, true]);
  });

  test("hides the claim code of a claimed node even if the enrollment file still exists", () => {
    const text = renderStatusLines(view({ enrollment: { code: "ABCD-1234", fingerprint }, node: node() })).join("\n");
    expect(text).not.toContain("ABCD-1234");
  });

  test("warns when a node can be claimed, or was claimed, without a code", () => {
    expect(renderStatusLines(view({ enrollment: { fingerprint } })).join("\n")).toContain("claim code: NOT REQUIRED");
    const taken = renderStatusLines(view({ node: node({ management: { claimedBy: "x", unauthenticated: true } }) }));
    expect(taken.join("\n")).toContain("claimed by: the first client to connect, without a code");
  });

  test("shows the running step, its wait, and a failure with its cause and hint", () => {
    const lines = renderStatusLines(
      view({
        bootstrap: {
          state: "failed",
          kind: "bootstrap",
          step: { id: "raid:data:create", title: "create RAID 1 array data" },
          message: "waiting for /dev/md/data to appear",
          error: ["could not create: disk is gone", "  hint: put it back"],
        },
      }),
    );
    expect(lines).toContain("step: create RAID 1 array data");
    expect(lines).toContain("waiting: /dev/md/data to appear");
    expect(lines).toContain("error: could not create: disk is gone");
    expect(lines).toContain("  hint: put it back");
    expect(lines).toContain("phase: provisioning");
  });

  test("distinguishes working from waiting, and does not report mounts that are not yet created", () => {
    const bootstrap = { state: "running" as const, kind: "bootstrap" as const, message: "writing 161 MiB to slot A" };
    const mounts = [{ path: "/var/lib/k0s", source: "", filesystem: "ext4", mounted: false }];
    const lines = renderStatusLines(
      view({ bootstrap, node: node({ phase: "provisioning", storage: { arrays: [], mounts } }) }),
    );
    expect(lines).toContain("doing: writing 161 MiB to slot A");
    expect(lines.join("\n")).not.toContain("not mounted");
  });

  test("shows the first reason and a count for a pending or drifted config, and nothing when in sync", () => {
    const configLines = (state: NodeAnswer["config"]["state"], reasons: readonly string[]): readonly string[] =>
      renderStatusLines(view({ node: node({ config: { state, reasons } }) })).filter((line) =>
        line.startsWith("config:"),
      );
    expect(configLines("in-sync", [])).toEqual([]);
    expect(configLines("drifted", ["/etc/hosts was changed"])).toEqual(["config: drifted: /etc/hosts was changed"]);
    expect(configLines("pending", ["a", "b", "c"])).toEqual(["config: pending: a (and 2 more)"]);
  });

  test("keeps the last status through brief API outages and reports a longer one", () => {
    const last = node();
    const silent = view({ apiProblem: "not responding yet" });
    expect(renderStatusLines(fillInLastNodeStatus(silent, last, 0))).toEqual(renderStatusLines(view({ node: last })));
    expect(renderStatusLines(fillInLastNodeStatus(silent, last, 3))).toContain("api: not responding yet");
    expect(renderStatusLines(fillInLastNodeStatus(silent, undefined, 0))).toContain("api: not responding yet");
  });

  test("lists only the keys that currently apply, on one line", () => {
    const live = renderKeyHelpLine(view({ boot: { mode: "live" } }));
    expect(live).toBe("keys: l log, d disks, n network, e address, i install, t retry, p power, ? all");
    const serving = renderKeyHelpLine(view({ node: node(), boot: { mode: "disk" } }));
    expect(serving).toBe("keys: l log, d disks, n network, c config, r previous, t retry, p power, ? all");
    expect(renderKeyHelpLine(view())).toBe("keys: l log, d disks, n network, e address, t retry, p power, ? all");
    for (const line of [live, serving]) expect(line.length).toBeLessThanOrEqual(TERMINAL_COLUMNS);
    expect(renderStatusScreen(view({ boot: { mode: "live" } })).at(-1)).toBe(live);
  });

  test("shows a locked volume and offers the unlock key", () => {
    const volumes = [
      { name: "vault", unlock: "tpm2", state: "locked" },
      { name: "attic", unlock: "passphrase", state: "missing" },
      { name: "cellar", unlock: "tpm2", state: "open" },
    ] as const;
    const locked = view({ node: node({ storage: { arrays: [], mounts: [], volumes } }), boot: { mode: "disk" } });
    const lines = renderStatusLines(locked).filter((line) => line.startsWith("volume"));
    expect(lines).toEqual(["volume: vault is locked; press u to unlock it", "volume: attic is missing"]);
    expect(renderKeyHelpLine(locked)).toContain(" u unlock,");
    expect(renderKeyHelpLine(locked).length).toBeLessThanOrEqual(TERMINAL_COLUMNS);
  });

  test("shows a failing add-on with a truncated reason", () => {
    const addons = [
      { name: "db", state: "released", version: "1.2.0" },
      { name: "web", state: "failing", problem: "no matches for kind ".repeat(50) },
    ] as const;
    const lines = renderStatusLines(view({ node: node({ addons }) })).filter((line) => line.startsWith("add-on:"));
    expect(lines).toEqual([expect.stringMatching(/^add-on: web: no matches for kind /)]);
    expect(lines[0]?.length).toBeLessThan(3 * TERMINAL_COLUMNS);
  });

  test("labels the k0s simulator as not being Kubernetes", () => {
    const lines = renderStatusLines(
      view({ node: node({ kubernetes: { version: "v1-sim", service: "k0s", active: true, standIn: true } }) }),
    );
    expect(lines.join("\n")).toContain("NOT KUBERNETES");
  });

  test("shows what a starting node waits for, and why k0s exited", () => {
    const k0s = { version: "v1", service: "k0scontroller", active: true, nodeReady: false } as const;
    const nodeMessage = "waiting for the network plugin";
    const starting = renderStatusLines(
      view({ node: node({ kubernetes: { ...k0s, nodeStarting: true, nodeMessage } }) }),
    );
    expect(starting).toContain("k0s: v1 active, node starting");
    expect(starting).toContain("node: waiting for the network plugin");
    const ended = renderStatusLines(
      view({ node: node({ kubernetes: { ...k0s, active: false, ended: "no quorum" } }) }),
    );
    expect(ended).toContain("k0s: exited and is restarting (no quorum)");
  });

  test("shows a degraded system mirror on an unclaimed node, but not the document's arrays", () => {
    const array = { level: "raid1", state: "degraded", active: 1, expected: 2 };
    const arrays = [
      { ...array, name: "system" },
      { ...array, name: "data", state: "missing" },
    ];
    const lines = renderStatusLines(view({ node: node({ phase: "maintenance", storage: { arrays, mounts: [] } }) }));
    expect(lines.filter((line) => line.startsWith("array:"))).toEqual(["array: system raid1 degraded 1/2"]);
  });

  test("reports an array under check as scrubbed, not rebuilding", () => {
    const arrays = [{ name: "data", level: "raid1", state: "checking", active: 2, expected: 2, progressPercent: 12.7 }];
    const lines = renderStatusLines(view({ node: node({ storage: { arrays, mounts: [] } }) }));
    expect(lines).toContain("array: data raid1 checking 2/2, scrubbed 12 %");
  });

  test("shows arrays, the overlay, the virtual IP and missing mounts", () => {
    const lines = renderStatusLines(
      view({
        node: node({
          storage: {
            arrays: [
              { name: "data", level: "raid1", state: "degraded", active: 1, expected: 2, progressPercent: 12.7 },
            ],
            mounts: [{ path: "/var/lib/k0s", source: "UUID=x", filesystem: "ext4", mounted: false }],
          },
          overlay: [{ name: "wg0", up: true, addresses: ["10.10.0.2/24"], peers: [{ publicKey: "k" }] }],
          ha: { vip: "192.168.1.50", holder: true },
        }),
      }),
    );
    expect(lines).toContain("array: data raid1 degraded 1/2, rebuilding 12 %");
    expect(lines).toContain("mount: /var/lib/k0s is not mounted (UUID=x)");
    expect(lines).toContain("overlay: wg0 up 10.10.0.2/24, 0 of 1 peers connected");
    expect(lines).toContain("vip: 192.168.1.50, held by this node");
  });

  test("shows a lost address as a problem", () => {
    const checks = [
      { name: "address", code: "address-lost", ok: false, message: "this node entered service with 192.0.2.2" },
    ];
    const health = { verdict: "unhealthy", uptimeSeconds: 1, checks } as const;
    expect(renderStatusLines(view({ node: node({ health }) }))).toContainEqual(
      expect.stringMatching(/^problem: this node entered service with 192.0.2.2; restore the address/),
    );
  });

  test("shows why a controller is fenced", () => {
    const checks = [
      { name: "stood down", code: "controller-fenced", ok: false, message: "the cluster was restored on n4" },
    ];
    const health = { verdict: "unhealthy", uptimeSeconds: 1, checks } as const;
    expect(renderStatusLines(view({ node: node({ health }) }))).toContainEqual(
      expect.stringMatching(/^problem: the cluster was restored on n4; reset this node/),
    );
  });

  test("shows who holds the virtual IP, including several holders or none", () => {
    const vipLine = (ha: NonNullable<NodeAnswer["ha"]>) =>
      renderStatusLines(view({ node: node({ ha }) })).find((line) => line.startsWith("vip:"));
    const [vip, others] = ["192.168.1.50", ["52:54:00:00:00:02"]];
    expect(vipLine({ vip, holder: true, others, state: "contested" })).toBe(
      "vip: 192.168.1.50, MORE THAN ONE HOLDER: this node and 52:54:00:00:00:02",
    );
    expect(vipLine({ vip, holder: false, others: [], state: "unheld" })).toBe(
      "vip: 192.168.1.50, not held by any node",
    );
    expect(vipLine({ vip, holder: false, others, state: "elsewhere" })).toBe(
      "vip: 192.168.1.50, held by 52:54:00:00:00:02",
    );
    expect(vipLine({ vip, holder: false })).toBe("vip: 192.168.1.50, not held by this node");
  });

  test("shows a silent peer with its cause, but not an idle peer", () => {
    const peers = [
      { publicKey: "a", state: "up", lastHandshake: "2026-01-02T03:04:05Z" },
      {
        publicKey: "b",
        endpoint: "192.0.2.1:51820",
        state: "silent",
        cause: "no handshake has ever completed with 192.0.2.1:51820",
      },
      {
        publicKey: "c",
        state: "idle",
        cause: "no traffic is being sent to the peer",
        lastHandshake: "2026-01-01T03:04:05Z",
      },
    ] as const;
    const overlay = [{ name: "wg0", up: true, addresses: ["10.10.0.2/24"], peers }];
    expect(
      renderStatusLines(view({ node: node({ overlay }) })).filter((line) => /^(overlay|peer):/.test(line)),
    ).toEqual([
      "overlay: wg0 up 10.10.0.2/24, 1 of 3 peers connected",
      "peer: 192.0.2.1:51820 no handshake has ever completed with 192.0.2.1:51820",
    ]);
  });

  test("renders 24 lines of at most 80 printable characters for any hostname and error text", async () => {
    await fc.assert(
      fc.property(
        fc.string({ unit: "binary" }),
        fc.array(fc.string({ unit: "binary", maxLength: 300 })),
        (hostname, error) => {
          const lines = renderStatusScreen(view({ hostname, bootstrap: { state: "failed", kind: "install", error } }));
          expect(lines).toHaveLength(TERMINAL_ROWS);
          for (const line of lines) expect(line).toMatch(/^[ -~]{0,80}$/);
        },
      ),
    );
  });

  test("keeps every word when wrapping", async () => {
    await fc.assert(
      fc.property(fc.array(fc.stringMatching(/^[a-z]{1,30}$/), { minLength: 1, maxLength: 40 }), (words) => {
        const lines = wrapConsoleLine(words.join(" "), TERMINAL_COLUMNS);
        expect(lines.map((line) => line.trim()).join(" ")).toBe(words.join(" "));
        expect(lines.every((line) => line.length <= TERMINAL_COLUMNS)).toBe(true);
      }),
    );
  });
});

/** A minimal terminal emulator that handles cursor position (CUP), erase line (EL), clear screen and CR LF. */
function createTerminalEmulator(): { feed(text: string): void; rows(): string[] } {
  const cells = new Map<number, string>();
  let [row, column] = [0, 0];
  return {
    feed: (text) => {
      // Escapes are made visible first, so that the pattern needs no control characters.
      const visible = text.replaceAll("\x1b[", "\u241b").replaceAll("\r\n", "\u240d");
      for (const [token, position, erase] of visible.matchAll(
        /\u241b(\d+;1H|H)|\u241b(2J|K)|\u240d|[^\u241b\u240d]+/g,
      )) {
        if (position !== undefined) [row, column] = [position === "H" ? 0 : Number.parseInt(position, 10) - 1, 0];
        else if (erase === "2J") cells.clear();
        else if (erase === "K") cells.set(row, (cells.get(row) ?? "").slice(0, column));
        else if (token === "\u240d") [row, column] = [row + 1, 0];
        else {
          const old = cells.get(row) ?? "";
          cells.set(row, old.slice(0, column).padEnd(column) + token + old.slice(column + token.length));
          column += token.length;
        }
      }
    },
    rows: () => Array.from({ length: TERMINAL_ROWS }, (_, at) => (cells.get(at) ?? "").trimEnd()),
  };
}

describe("writer", () => {
  const line = fc.stringMatching(/^[ -~]{0,80}$/);
  const screen = fc.array(line, { minLength: TERMINAL_ROWS, maxLength: TERMINAL_ROWS });

  test("shows the second of any two screens after a repaint, and sends nothing if they are equal", async () => {
    await fc.assert(
      fc.property(screen, screen, (before, after) => {
        const emulator = createTerminalEmulator();
        emulator.feed(renderFullRepaint(before));
        emulator.feed(renderChangedRows(before, after));
        expect(emulator.rows()).toEqual(after.map((row) => row.trimEnd()));
        expect(renderChangedRows(after, after)).toBe("");
      }),
    );
  });

  test("sends only new lines to a serial console, without cursor control", () => {
    const text = renderSerialChanges(["phase: starting", "step: a"], ["phase: starting", "step: b", "waiting: c"]);
    expect(text).toBe("step: b\r\nwaiting: c\r\n");
    expect(renderSerialChanges(["a", "b"], ["a"])).toBe("");
  });
});

test("prints the hint of a warning on its own line", () => {
  const lines = renderStatusLines(
    view({ bootstrap: { kind: "bootstrap", state: "running", warnings: ["a\n  hint: b"] } }),
  );
  expect(lines.join("\n")).toContain("warning: a\n  hint: b");
});

test.each([
  ["warning: links: no DNS server", "warning: links: no DNS server"],
  ["config.yaml:17:8: warning: links: no DNS server", "warning: config.yaml:17:8: links: no DNS server"],
  ["peer R4IrfbGF… has no endpoint", "warning: peer R4IrfbGF... has no endpoint"],
])("prints the warning %j as %j", (warning, line) => {
  const lines = renderStatusLines(view({ bootstrap: { kind: "bootstrap", state: "running", warnings: [warning] } }));
  expect(lines).toContain(line);
});

test("lists the steps between two polls, unless the node is encrypted", () => {
  const after = (...startedSteps: string[]): ConsoleView =>
    view({
      bootstrap: {
        kind: "install",
        state: "running",
        startedSteps,
        step: { id: "", title: startedSteps.at(-1) ?? "" },
      },
    });
  expect(renderMissedSteps(after("a"), after("a", "b", "c", "d"))).toEqual(["step: b", "step: c"]);
  expect(renderMissedSteps(after("a"), { ...after("a", "b", "c"), isKeyRequired: true })).toEqual([]);
});

test("a rehearsal is named as one, also on the console of an encrypted node", () => {
  const rehearsing = node({ rehearsal: { cluster: "shop", backupAt: "2026-03-01T01:30:00.000Z" } });
  for (const more of [{}, { isKeyRequired: true }] as const)
    expect(renderStatusLines(view({ node: rehearsing, ...more }))).toContainEqual(
      expect.stringMatching(/^rehearsal: /),
    );
});
