/** Chooses k0s in a child process, because the download blocks its process, which could then report no progress. */
import { chooseDevUpContainerK0s, type TestK0sChoice, type TestK0sOptions } from "../container/k0s.ts";
import { type ChosenK0s, chooseK0s, type DevK0sBinaryOptions, SIMULATOR } from "./k0s.ts";

type Request = { readonly vm: DevK0sBinaryOptions } | { readonly container: TestK0sOptions };
type Response<T> = { readonly chosen: T; readonly notices: readonly string[] } | { readonly error: string };
type Emit = (text: string) => void;

async function chooseInChild<T>(request: Request, emit: Emit): Promise<T> {
  const { promise, resolve } = Promise.withResolvers<Response<T>>();
  const child = Bun.spawn([process.execPath, import.meta.path, JSON.stringify(request)], {
    stdio: ["ignore", "inherit", "inherit"],
    ipc: (message: Response<T>) => resolve(message),
    onDisconnect: () => resolve({ error: "the process that downloads k0s exited without a result" }),
  });
  const [response] = await Promise.all([promise, child.exited]);
  if ("error" in response) throw new Error(response.error);
  for (const notice of response.notices) emit(notice);
  return response.chosen;
}

export const chooseVmK0s = (vm: DevK0sBinaryOptions, emit: Emit): Promise<ChosenK0s> => chooseInChild({ vm }, emit);

/** Chooses the k0s for an image that is built only to test KVM with its kernel. An invalid `--k0s` throws before that build. */
export async function chooseProbeImageK0s(vm: DevK0sBinaryOptions, emit: Emit): Promise<ChosenK0s> {
  emit("/boot has no kernel to test KVM with; building one first");
  if (vm.given !== undefined) return chooseVmK0s(vm, emit);
  emit("this first image has the simulator; it is rebuilt with the real k0s if KVM works and there is enough memory");
  return SIMULATOR;
}

export const chooseContainerK0s = (container: TestK0sOptions, emit: Emit): Promise<TestK0sChoice> =>
  chooseInChild({ container }, emit);

function handleRequest(request: Request): Response<ChosenK0s> {
  const notices: string[] = [];
  const emit: Emit = (text) => void notices.push(text);
  try {
    return {
      chosen: "vm" in request ? chooseK0s(request.vm, emit) : chooseDevUpContainerK0s(request.container, emit),
      notices,
    };
  } catch (error) {
    return { error: error instanceof Error ? error.message : String(error) };
  }
}

if (import.meta.main) process.send?.(handleRequest(JSON.parse(process.argv[2] ?? "") as Request));
