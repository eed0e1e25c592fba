// budget: 2400 s
/** Changes a manifest file and add-on values in `secrets/` on a real k0s, and looks for them in everything that is shown. */
import { expect } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { zstdDecompressSync } from "node:zlib";
import { packTestChart } from "../support/chart-file.ts";
import { expectNothingPending } from "./cluster-file/checks.ts";
import { runCctlOrThrow, startCctl } from "./cluster-file/run.ts";
import { CLUSTER_APPLY } from "./cluster-file/site.ts";
import { describeRealLife } from "./cluster-life/describe-life.ts";
import type { LifeSite } from "./cluster-life/site.ts";

/** Every secret value of this test contains this word. */
const WORD = "walrus";
const chart = await packTestChart(
  "shop",
  `{{ if .Values.db.fails }}{{ fail (printf "cannot use %s" .Values.db.login) }}{{ end }}
apiVersion: v1
kind: Secret
metadata: { name: from-values }
stringData: { value: "{{ .Values.db.host }}/{{ .Values.db.login }}" }
`,
);

const renderSecret = (name: string, value: string): string =>
  `apiVersion: v1\nkind: Secret\nmetadata: { name: ${name}, namespace: default }\nstringData:\n  value: ${value}\n`;

function put(site: LifeSite, path: string, content: string | Uint8Array): void {
  const full = join(site.lab.operator.directory, path);
  mkdirSync(dirname(full), { recursive: true });
  writeFileSync(full, content);
}

const readValue = async (site: LifeSite, name: string): Promise<string> =>
  atob(await site.node("s1").kubectl(["get", "secret", name, "-o", "jsonpath={.data.value}"]));

describeRealLife("secret manifests and values", (step) => {
  const shown: string[] = [];

  async function applyAndFail(site: LifeSite): Promise<string> {
    const { exitCode, output } = await startCctl(site.lab.operator, [...CLUSTER_APPLY, "--yes"]).finished;
    shown.push(output, await runStatus(site));
    expect(exitCode).toBe(1);
    return output;
  }
  const runStatus = async (site: LifeSite): Promise<string> =>
    (await startCctl(site.lab.operator, ["status", "s1"]).finished).output;

  step("are in the cluster after its creation, from files that Windows wrote", async (site) => {
    put(site, "shop.tgz", chart.bytes);
    put(site, "secrets/values.yaml", `\ufeffdb:\r\n  login: ${WORD}-v1\r\n`);
    put(site, "secrets/tls.yaml", `\ufeff---\n${renderSecret("from-file", `${WORD}-m1`)}`.replaceAll("\n", "\r\n"));
    const values = { db: { host: "pg", login: "nobody" } };
    site.file.machines = [{ name: "s1", number: 11, role: "single" }];
    site.file.blocks.all = { cluster: { name: "demo" } };
    site.file.blocks.controllers = {
      ha: undefined,
      addons: [{ ...chart.addon, values, valuesFrom: { file: "/etc/corium/secrets/values.yaml" } }],
      manifests: [
        { name: "site", files: [{ name: "tls.yaml", contentFrom: { file: "/etc/corium/secrets/tls.yaml" } }] },
      ],
    };
    await site.bootAndClaim(site.file.machines);
    shown.push(await site.apply());
    expect(await readValue(site, "from-values")).toBe(`pg/${WORD}-v1`);
    expect(await readValue(site, "from-file")).toBe(`${WORD}-m1`);
    await expectNothingPending(site, site.file.machines);
    expect(await site.apply("--dry-run")).not.toContain("From");
  });

  step("follow a changed manifest file, and a dropped object is refused", async (site) => {
    put(site, "secrets/tls.yaml", renderSecret("another", `${WORD}-m2`));
    shown.push(await site.expectRefusal());
    expect(shown.at(-1)).toContain("Secret/default/from-file");
    put(site, "secrets/tls.yaml", renderSecret("from-file", `${WORD}-m3`));
    shown.push(await site.apply());
    expect(shown.at(-1)).toContain("manifests[site].files[tls.yaml].contentFrom");
    expect(await readValue(site, "from-file")).toBe(`${WORD}-m3`);
  });

  step("are masked in Helm's error, and follow the corrected values", async (site) => {
    put(site, "secrets/values.yaml", `db: { login: ${WORD}-v2, fails: yes }\n`);
    expect(await applyAndFail(site)).toContain("cannot use <secret");
    put(site, "secrets/values.yaml", `db: { login: ${WORD}-v3 }\n`);
    shown.push(await site.apply());
    expect(shown.at(-1)).toContain("addons[shop].valuesFrom");
    expect(await readValue(site, "from-values")).toBe(`pg/${WORD}-v3`);
    await expectNothingPending(site, site.file.machines);
  });

  step("appear in no output, log or support archive, although the journal has one", async (site) => {
    const { operator } = site.lab;
    expect(await site.node("s1").shell.must(`journalctl -u k0scontroller | grep -c ${WORD}-v2`)).toMatch(/^[1-9]/);
    for (const line of [
      "logs s1 --unit k0scontroller --grep cannot.use",
      "events s1",
      "audit s1",
      "support s1 -f s.zst",
    ])
      shown.push(await runCctlOrThrow(operator, line.split(" ")));
    const archive = zstdDecompressSync(readFileSync(join(operator.directory, "s.zst"))).toString();
    expect(archive).toContain("cannot use <secret>");
    const lines = [...shown, archive].flatMap((text) => text.split("\n"));
    expect(lines.filter((line) => line.includes(WORD) || line.includes(btoa(WORD)))).toEqual([]);
  });

  step("come back with a restore onto a new machine that is given no secret", async (site) => {
    const { operator } = site.lab;
    await runCctlOrThrow(operator, ["backup", "key"]);
    await runCctlOrThrow(operator, ["backup", "s1", "-f", "s1.tar.age"]);
    await site.lab.destroy(site.node("s1"));
    await site.bootAndClaim(site.file.machines);
    await runCctlOrThrow(operator, ["restore", "s1", "s1.tar.age", "--powered-off", "s1", "--yes"]);
    const written = await site.node("s1").shell.must("cat /etc/k0s/k0s.yaml /var/lib/k0s/manifests/site/tls.yaml");
    expect(written).toContain(`${WORD}-v3`);
    expect(written).toContain(`${WORD}-m3`);
    expect(await readValue(site, "from-values")).toBe(`pg/${WORD}-v3`);
    expect(await site.apply("--dry-run")).not.toContain("From");
  });
});
