import { expect, test } from "bun:test";
import { renderSbom } from "./sbom.ts";

const HASH = "ab".repeat(32);
const purlsOf = (k0sVersion: string): string[] => {
  const x509 = { name: "@peculiar/x509", version: "2.2.0", license: "MIT" };
  const text = renderSbom({
    version: "0.2.0",
    architecture: "amd64",
    epochSeconds: 0,
    rootImageSha256: HASH,
    debianPackages: [`libstdc++6 1:14.2.0-19+b1 ${HASH}`],
    npmPackages: [x509, x509],
    bunVersion: "1.4.5",
    k0s: { version: k0sVersion, sha256: HASH },
  });
  return JSON.parse(text).components.map(({ purl }: { purl: string }) => purl);
};

test("lists each component once, with an escaped package URL", () => {
  expect(purlsOf("v1.36.4+k0s.1")).toEqual([
    "pkg:github/k0sproject/k0s@v1.36.4%2Bk0s.1",
    "pkg:npm/bun@1.4.5",
    "pkg:npm/%40peculiar/x509@2.2.0",
    "pkg:deb/debian/libstdc%2B%2B6@1%3A14.2.0-19%2Bb1?distro=trixie",
  ]);
});

test("does not list the simulator as k0s", () => {
  expect(purlsOf("v1.36.4+k0s.1-sim")[0]).toStartWith("pkg:generic/corium-k0s-simulator@");
});
