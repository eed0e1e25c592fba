/** Tests problems that do not stop a first boot but are shown as warnings on the console. */
import { expect, test } from "bun:test";
import { findDocument } from "../../config/sources/find-document.ts";
import { appError } from "../../lib/core/app-error.ts";
import { err } from "../../lib/core/result.ts";
import {
  firstBootPaths,
  createFakeBootstrapServices,
  readFakeBootstrapStatus,
  createFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { RELEASE_METADATA_FILE } from "../../lib/bundle/model.ts";
import { SAMPLE_K0S_IMAGES, sampleBundleOf } from "../../test/support/fake-images.ts";
import { sampleListedRelease } from "../../test/support/releases.ts";
import { runBootstrap } from "./bootstrap.ts";

test("enters service with a warning if a timer fails to start", async () => {
  const node = createFirstBootMachine(
    "role: single\nupgrades: {automatic: apply, source: {url: https://localhost/corium}, schedule: 'daily US/Eastern'}\n",
  );
  node.host.unitTable.set("corium-upgrade.timer", {
    activeState: "inactive",
    subState: "dead",
    loadState: "loaded",
    isEnabled: false,
    restarts: 0,
    result: "success",
    mainPid: 0,
    journal: [],
    onStart: () => err(appError("systemd", "Unit corium-upgrade.timer has a bad unit file setting.")),
  });
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(readFakeBootstrapStatus(node)).toMatchObject({ state: "done" });
  expect(node.state.baseline.get()).toBeDefined();
  const timerEvents = node.state.events.last(50).filter(({ message }) => message.includes("corium-upgrade.timer"));
  expect(timerEvents).toMatchObject([{ severity: "warning" }]);
  expect(timerEvents[0]?.message).toContain("bad unit file setting");
});

test("warns about a misspelled corium.* argument and an unused cloud-init source when no document is found", async () => {
  const node = createFirstBootMachine(undefined);
  const cmdline = "corium.confg=/a ds=nocloud-net;s=http://192.168.1.9/seed/";
  expect(
    await runBootstrap(
      createFakeBootstrapServices(node, {
        findDocument: () => findDocument(node.host, { paths: firstBootPaths, cmdline }),
      }),
    ),
  ).toBe(0);
  expect(readFakeBootstrapStatus(node)?.looked).toContain("/etc/corium has no config.yaml");
  expect(readFakeBootstrapStatus(node)?.warnings).toEqual([
    "unknown kernel argument corium.confg, did you mean corium.config?",
    expect.stringContaining("ds=nocloud-net;s=http://192.168.1.9/seed/ on the kernel command line is ignored"),
  ]);
});

test("enters service with a warning that names the images of k0s that no bundle has", async () => {
  const { path, content, sha256 } = sampleBundleOf(SAMPLE_K0S_IMAGES.filter((image) => !image.includes("kube-proxy")));
  const node = createFirstBootMachine(`role: single\nimages: [{name: k0s, sha256: "${sha256}"}]\n`, {
    [path]: content,
    [RELEASE_METADATA_FILE]: JSON.stringify({ ...sampleListedRelease("1.0.0"), k0sImages: SAMPLE_K0S_IMAGES }),
  });
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(node.state.events.last(50).filter(({ message }) => message.includes("no image bundle"))).toMatchObject([
    { severity: "warning", message: expect.stringContaining("bundle: quay.io/k0sproject/kube-proxy:v1.36.3-1; ") },
  ]);
});
