/** Builds a Debian package that contains the single-file cctl binary and its shell completions. */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { runBuildTool } from "../../iso/build/run.ts";
import { type CctlPackageBuildOptions, CCTL_ENTRY_POINT, CCTL_PACKAGE_DESCRIPTION } from "./model.ts";

const COMPLETIONS = {
  bash: "usr/share/bash-completion/completions/cctl",
  zsh: "usr/share/zsh/vendor-completions/_cctl",
  fish: "usr/share/fish/vendor_completions.d/cctl.fish",
};

export interface DebianPackageContents {
  readonly program: string;
  readonly architecture: string;
  readonly notices: string;
}

export function buildDebianPackage(
  { program, architecture, notices }: DebianPackageContents,
  build: CctlPackageBuildOptions,
): string {
  const root = join(build.work, architecture);
  const put = (path: string, content: string | Uint8Array): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
  };
  const bytes = readFileSync(program);
  put("usr/bin/cctl", bytes);
  chmodSync(join(root, "usr/bin/cctl"), 0o755);
  put("usr/share/doc/cctl/copyright", notices);
  for (const [shell, path] of Object.entries(COMPLETIONS)) {
    put(
      path,
      runBuildTool([process.execPath, CCTL_ENTRY_POINT, "completion", shell], { env: { CORIUM_DIR: build.work } }),
    );
  }
  // dpkg sorts 1.0~dev before 1.0, but 1.0-dev after it.
  const version = build.version.replace("-", "~");
  const control = {
    Package: "cctl",
    Version: version,
    Architecture: architecture,
    Maintainer: "The Corium authors",
    "Installed-Size": Math.ceil(bytes.length / 1024),
    Depends: "libc6",
    // `cluster apply --netboot` runs dnsmasq itself. The package named dnsmasq would also start a daemon.
    Recommends: "dnsmasq-base",
    Section: "admin",
    Priority: "optional",
    Description: CCTL_PACKAGE_DESCRIPTION,
  };
  put(
    "DEBIAN/control",
    Object.entries(control)
      .map(([field, value]) => `${field}: ${value}\n`)
      .join(""),
  );
  // Set the permissions explicitly, so that they do not depend on the umask.
  runBuildTool(["chmod", "-R", "u=rwX,go=rX", root]);
  const path = join(build.out, `cctl_${version}_${architecture}.deb`);
  runBuildTool(["dpkg-deb", "--root-owner-group", "-Zgzip", "-z1", "--build", root, path]);
  return path;
}
