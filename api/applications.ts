/** API types for applications. An application is the add-on and the manifest stack that have one name. */

export interface ApplicationVolume {
  /** `NAMESPACE/CLAIM`. */
  readonly name: string;
  readonly node: string;
  readonly path: string;
}

export interface ApplicationWorkload {
  /** `KIND NAMESPACE/NAME`, such as `StatefulSet shop/db`. */
  readonly id: string;
  /** The image of each container and init container, by the container's name. */
  readonly images: Readonly<Record<string, string>>;
}

export interface DescribedWorkload extends ApplicationWorkload {
  /** Changes with the command, the arguments or the environment of a container. */
  readonly commandDigest?: string | undefined;
}

/** The response of `GET /v1/applications/{name}`. */
export interface ApplicationAnswer {
  /** The volumes of Corium's StorageClass that the application owns or mounts. */
  readonly volumes: readonly ApplicationVolume[];
  /** Its other bound claims, as `NAMESPACE/CLAIM`. Corium cannot copy those. */
  readonly otherClaims: readonly string[];
  readonly workloads: readonly DescribedWorkload[];
}

/** The request body of `POST /v1/pods/stop`. */
export interface StopPodsBody {
  /** Names what the pods are stopped for. A start with the same holder resumes them. */
  readonly holder: string;
  /** The command that continues after an interruption. The status shows it while the pods are stopped. */
  readonly command: string;
  /** Stops every workload that mounts one of these claims, given as `NAMESPACE/CLAIM`. */
  readonly claims: readonly string[];
  /** Also stops every workload of this application. */
  readonly application?: string;
}

export interface StopPodsAnswer {
  /** The workloads that are stopped, or that a dry run would stop, as `KIND NAMESPACE/NAME`. */
  readonly workloads: readonly string[];
  /** Their pods that have not ended yet, as `NAMESPACE/NAME`. Repeat the request until there are none. */
  readonly pods: readonly string[];
}

/** The request body of `POST /v1/pods/start`. */
export interface StartPodsBody {
  readonly holder: string;
  /** Starts only these workloads, and first gives their containers these images. Default: all, as they are. */
  readonly only?: readonly ApplicationWorkload[];
}

export interface StartPodsAnswer {
  /** The workloads that were started, as `KIND NAMESPACE/NAME`. */
  readonly workloads: readonly string[];
}
