/** Chooses the k0s that container nodes run: a named file, the locked release if it can be downloaded, or the simulator. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { type ChosenK0s, chooseK0s } from "../up/k0s.ts";

export interface TestK0sChoice extends ChosenK0s {
  readonly isReal: boolean;
  /** An image bundle that every node starts with. */
  readonly images?: string;
}

export interface TestK0sOptions {
  /** The path of a k0s binary, or `sim` for the simulator. Defaults to CORIUM_K0S. */
  readonly k0s?: string | undefined;
  /** The path of an image bundle. Defaults to CORIUM_K0S_IMAGES. */
  readonly images?: string | undefined;
}

const fromEnvironment = (name: string): string | undefined => process.env[name] || undefined;

/** Chooses the k0s for container tests. If it falls back to the simulator, it reports the reason through `emit`. */
export function chooseTestK0s(
  choice: TestK0sOptions = {},
  emit: (text: string) => void = () => undefined,
): TestK0sChoice {
  const images = choice.images ?? fromEnvironment("CORIUM_K0S_IMAGES");
  if (images !== undefined && !existsSync(images)) throw new Error(`image bundle ${images} not found`);
  let given = choice.k0s ?? fromEnvironment("CORIUM_K0S");
  if (given === undefined && !existsSync("/sys/fs/cgroup/cgroup.controllers")) {
    emit("the released k0s needs a host with cgroup v2, and this one has cgroup v1");
    given = "sim";
  }
  // Containers reserve no memory, so none is required.
  const chosen = chooseK0s({ given, memoryMiB: Number.POSITIVE_INFINITY }, emit);
  const isReal = chosen.program !== undefined;
  return { ...chosen, isReal, ...(isReal && images !== undefined && { images: resolve(images) }) };
}

/** Returns the environment variables that make another process choose the same k0s without retrying the download. */
export const k0sChoiceToEnvironment = ({ program, images }: TestK0sChoice): Readonly<Record<string, string>> => ({
  CORIUM_K0S: program ?? "sim",
  CORIUM_K0S_IMAGES: images ?? "",
});
